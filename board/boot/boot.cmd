# U-Boot starts the first slot of BOOT_ORDER that has attempts left, and whose kernel and initramfs are whole. Only
# BOOT_TRIAL, the slot of an update that has not yet reported healthy, uses attempts up: an ordinary boot writes nothing,
# and power cuts never end a proven slot. grub.cfg does the same for x86-64.
# The variables are one sector at 1 MiB, with a checksum. Linux changes them with boot-state.
setenv BOOT_ORDER "A B"
setenv BOOT_A_LEFT 3
setenv BOOT_B_LEFT 3
${devtype} dev ${devnum}
${devtype} read ${ramdisk_addr_r} 0x800 1
env import -c ${ramdisk_addr_r} 0x200 BOOT_ORDER BOOT_A_LEFT BOOT_B_LEFT BOOT_TRIAL

# Compares what was just loaded to ${at} with ${crc32}. That holds the checksum in both byte orders, since builds of
# U-Boot store it in either. The slots of release 0.3.0 and before have no checksums.
setenv check 'crc32 ${at} ${filesize} ${ramdisk_addr_r}; setenv fits no; for sum in ${crc32}; do if itest.l *${ramdisk_addr_r} == ${sum}; then setenv fits yes; fi; done; if test -n "${crc32}" -a ${fits} = no; then setenv whole no; fi'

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
      setenv bootargs "@CONSOLE@ @OPTIONS@ rauc.slot=${slot}"
      setenv kernel_crc32
      setenv initramfs_crc32
      if load ${devtype} ${devnum}:${partition} ${ramdisk_addr_r} u-boot.crc32; then
        env import -t ${ramdisk_addr_r} ${filesize} kernel_crc32 initramfs_crc32
      fi
      setenv whole yes
      setenv at @KERNEL_AT@
      setenv crc32 "${kernel_crc32}"
      if load ${devtype} ${devnum}:${partition} ${at} kernel; then
        run check
        setenv at @INITRAMFS_AT@
        setenv crc32 "${initramfs_crc32}"
        if load ${devtype} ${devnum}:${partition} ${at} initramfs; then
          run check
          if test ${whole} = yes -o ${pass} = any; then
            booti @KERNEL_AT@ @INITRAMFS_AT@:${filesize} ${fdt_addr}
          fi
        fi
      fi
      echo "gateway: slot ${slot} is damaged"
    fi
  done
done
sleep 10
reset
