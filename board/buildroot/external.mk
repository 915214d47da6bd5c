include $(BR2_EXTERNAL_GATEWAYD_PATH)/package/gatewayd/gatewayd.mk
