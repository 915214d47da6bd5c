SUMMARY = "Edge IoT gateway: durable MQTT and AMQP broker with time series and an uplink"
LICENSE = "Apache-2.0"
LIC_FILES_CHKSUM = "file://LICENSE;md5=3b83ef96387f14655fc854ddc3c6bd57"

SRC_URI = "git://${GATEWAYD_CHECKOUT};protocol=file;branch=main"
GATEWAYD_COMMIT ?= "${AUTOREV}"
SRCREV = "${GATEWAYD_COMMIT}"
PV = "0.1.0+git"

inherit cargo cargo-update-recipe-crates systemd useradd

# `bitbake -c update_crates gatewayd` writes it from Cargo.lock.
include gatewayd-crates.inc

# The build system strips programs itself, and keeps their symbols in a package.
export CARGO_PROFILE_RELEASE_STRIP = "false"

# A fixed number, since the state outlives the image.
USERADD_PACKAGES = "${PN}"
GROUPADD_PARAM:${PN} = "--system --gid 970 gatewayd"
USERADD_PARAM:${PN} = "--system --uid 970 --gid gatewayd --no-create-home --shell /bin/false gatewayd"

SYSTEMD_SERVICE:${PN} = "gatewayd.service"
CONFFILES:${PN} = "${sysconfdir}/gateway.toml"
RRECOMMENDS:${PN} = "ca-certificates tzdata"

do_install:append() {
    install -D -m 0640 -g gatewayd ${S}/config/gateway.toml ${D}${sysconfdir}/gateway.toml
    install -d -m 0750 -g gatewayd ${D}${sysconfdir}/gateway ${D}${sysconfdir}/gateway.d
    install -D -m 0644 ${S}/systemd/gatewayd.service ${D}${systemd_system_unitdir}/gatewayd.service
}
