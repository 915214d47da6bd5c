# U-Boot starts the first slot of BOOT_ORDER that has attempts left. Only BOOT_TRIAL, the slot of an update that has not
# yet reported healthy, uses attempts up: an ordinary boot writes nothing, and power cuts never end a proven slot.
# The variables are one sector at 1 MiB, with a checksum. RAUC changes them through /etc/fw_env.config.
setenv BOOT_ORDER "A B"
setenv BOOT_A_LEFT 3
setenv BOOT_B_LEFT 3
${devtype} dev ${devnum}
${devtype} read ${ramdisk_addr_r} 0x800 1
env import -c ${ramdisk_addr_r} 0x200 BOOT_ORDER BOOT_A_LEFT BOOT_B_LEFT BOOT_TRIAL

# The second pass is the last resort: any slot that can be read.
for pass in counted any; do
  for slot in ${BOOT_ORDER}; do
    if test ${slot} = A; then
      setenv partition 2
      setenv left ${BOOT_A_LEFT}
    else
      setenv partition 3
      setenv left ${BOOT_B_LEFT}
    fi
    if test ${left} -gt 0 -o ${pass} = any; then
      if test "${BOOT_TRIAL}" = ${slot} -a ${pass} = counted; then
        setexpr BOOT_${slot}_LEFT ${left} - 1
        env export -c -s 0x200 ${ramdisk_addr_r} BOOT_ORDER BOOT_A_LEFT BOOT_B_LEFT BOOT_TRIAL
        ${devtype} write ${ramdisk_addr_r} 0x800 1
      fi
      echo "gateway: starting slot ${slot}"
      setenv bootargs "@CONSOLE@ rauc.slot=${slot} ro panic=5 quiet"
      if load ${devtype} ${devnum}:${partition} @KERNEL_AT@ kernel && load ${devtype} ${devnum}:${partition} @INITRAMFS_AT@ initramfs; then
        booti @KERNEL_AT@ @INITRAMFS_AT@:${filesize} ${fdt_addr}
      fi
    fi
  done
done
sleep 10
reset
