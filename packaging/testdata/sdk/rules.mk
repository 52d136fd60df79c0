# Stands in for OpenWrt's SDK, with package.mk: it runs a package's recipes, into ROOT.
INCLUDE_DIR  := $(TOPDIR)
INSTALL_DIR  := install -d
INSTALL_BIN  := install -m 755
INSTALL_DATA := install -m 644
INSTALL_CONF := install -m 600
