define BuildPackage
all:
$(Build/Compile)
$(call Package/$(1)/install,$(ROOT))
endef
