SUMMARY = "Edge IoT gateway: durable MQTT and AMQP broker with time series and an uplink"
DESCRIPTION = "Takes messages from devices, keeps them on flash through power cuts, and forwards them."
SECTION = "net"
# All but the first are those of crates in the program.
LICENSE = "Apache-2.0 & BSD-3-Clause & ISC & MIT & Zlib"
LIC_FILES_CHKSUM = "file://LICENSE;md5=3b83ef96387f14655fc854ddc3c6bd57"

PV = "0.14.0+git"
SRC_URI = "git://${GATEWAYD_CHECKOUT};protocol=file;nobranch=1;usehead=1"
SRCREV = "${AUTOREV}"

inherit cargo systemd useradd

# The crates of Cargo.lock. The task update_crates would add those of the tests' clients.
python () {
    import re

    lock = d.expand("${GATEWAYD_CHECKOUT}/Cargo.lock")
    bb.parse.mark_dependency(d, lock)
    with open(lock) as file:
        crates = re.findall(r'name = "(.+)"\nversion = "(.+)"\nsource = ".+/(.+)-index"\nchecksum = "(.+)"', file.read())
    for name, version, registry, checksum in crates:
        d.appendVar("SRC_URI", f" crate://{registry}/{name}/{version}")
        d.setVarFlag("SRC_URI", f"{name}-{version}.sha256sum", checksum)
}

# The build system strips programs itself, and keeps their symbols in a package.
export CARGO_PROFILE_RELEASE_STRIP = "false"

# A fixed number, since the state outlives the image.
USERADD_PACKAGES = "${PN}"
GROUPADD_PARAM:${PN} = "--system --gid 970 gatewayd"
USERADD_PARAM:${PN} = "--system --uid 970 --gid gatewayd --no-create-home --shell /bin/false gatewayd"

SYSTEMD_SERVICE:${PN} = "gatewayd.service"
FILES:${PN} += "${systemd_system_unitdir}/gatewayd-renew.*"
CONFFILES:${PN} = "${sysconfdir}/gateway.toml"
RRECOMMENDS:${PN} = "ca-certificates tzdata"

do_install:append() {
    install -D -m 0640 -g gatewayd ${S}/config/gateway.toml ${D}${sysconfdir}/gateway.toml
    install -d -m 0750 -g gatewayd ${D}${sysconfdir}/gateway ${D}${sysconfdir}/gateway.d
    install -D -m 0644 ${S}/systemd/gatewayd.service ${D}${systemd_system_unitdir}/gatewayd.service
    install -m 0644 ${S}/systemd/gatewayd-renew.service ${S}/systemd/gatewayd-renew.timer ${D}${systemd_system_unitdir}
    install -D -m 0644 ${S}/systemd/serial.conf ${D}${datadir}/gatewayd/serial.conf
}
