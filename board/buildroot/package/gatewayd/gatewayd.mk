################################################################################
#
# gatewayd
#
################################################################################

# The repository that holds this file. Buildroot vendors the crates only of a
# source that it downloads, so the method is git and not local.
GATEWAYD_SITE = $(realpath $(BR2_EXTERNAL_GATEWAYD_PATH)/../..)
GATEWAYD_SITE_METHOD = git
# Expanded once, or each use runs git.
GATEWAYD_VERSION := $(shell git -C $(BR2_EXTERNAL_GATEWAYD_PATH) rev-parse HEAD)
GATEWAYD_LICENSE = Apache-2.0, BSD-3-Clause (crates), ISC (crates), MIT (crates), Zlib (crates)
GATEWAYD_LICENSE_FILES = LICENSE

# Buildroot overrides the release profile, whose checks gatewayd relies on.
GATEWAYD_CARGO_ENV = CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS=true

ifeq ($(BR2_PACKAGE_GATEWAYD_ACCEPT_2038),y)
GATEWAYD_CARGO_ENV += GATEWAYD_ACCEPT_2038=1
endif

define GATEWAYD_USERS
	gatewayd 970 gatewayd 970 * - - - Edge IoT gateway
endef

define GATEWAYD_PERMISSIONS
	/etc/gateway.toml f 640 0 970 - - - - -
	/etc/gateway d 750 0 970 - - - - -
	/etc/gateway.d d 750 0 970 - - - - -
	/var/lib/gatewayd d 750 970 970 - - - - -
endef

define GATEWAYD_INSTALL_CONFIGURATION
	$(INSTALL) -D -m 0640 $(@D)/config/gateway.toml $(TARGET_DIR)/etc/gateway.toml
endef
GATEWAYD_POST_INSTALL_TARGET_HOOKS += GATEWAYD_INSTALL_CONFIGURATION

define GATEWAYD_INSTALL_INIT_SYSTEMD
	$(INSTALL) -D -m 0644 $(@D)/systemd/gatewayd.service \
		$(TARGET_DIR)/usr/lib/systemd/system/gatewayd.service
	$(INSTALL) -m 0644 $(@D)/systemd/gatewayd-renew.service $(@D)/systemd/gatewayd-renew.timer \
		$(TARGET_DIR)/usr/lib/systemd/system
	$(INSTALL) -D -m 0644 $(@D)/systemd/serial.conf $(TARGET_DIR)/usr/share/gatewayd/serial.conf
endef

$(eval $(cargo-package))
