define BuildPackage
all: export PRERM = $$(Package/$(1)/prerm)
all:
$(Build/Compile)
$(call Package/$(1)/install,$(ROOT))
	printenv PRERM >$(ROOT)/prerm
endef
