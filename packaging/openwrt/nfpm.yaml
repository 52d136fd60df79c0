# The .ipk and the .apk, which openwrt.sh builds without the SDK. They have the same files as the package of
# sheaf/Makefile. nfpm writes version 2 of the .apk format, which apk-tools 3 installs as well as its own.
name: sheaf
arch: ${ARCH}
version: ${VERSION}
release: 1
section: net
license: Apache-2.0
maintainer: The sheaf maintainers <maintainers@sheaf.invalid>
description: tunnel that reduces the bandwidth of pub-sub traffic
depends: [kmod-tun]
contents:
  - {src: "${ROOT}/usr/bin/sheaf", dst: /usr/bin/sheaf, expand: true}
  - {src: "${ROOT}/usr/share/doc/sheaf/", dst: /usr/share/doc/sheaf, expand: true}
  - {src: sheaf/files/sheaf.init, dst: /etc/init.d/sheaf, file_info: {mode: 0755}}
  - {src: sheaf/files/sheaf-refuse.init, dst: /etc/init.d/sheaf-refuse, file_info: {mode: 0755}}
  - {src: sheaf/files/sheaf.hotplug, dst: /etc/hotplug.d/iface/10-sheaf, file_info: {mode: 0644}}
  - {src: sheaf/files/sheaf.config, dst: /etc/config/sheaf, type: config, file_info: {mode: 0600}}
  - {dst: /etc/sheaf, type: dir, file_info: {mode: 0755}}
  # A firmware upgrade keeps the paths that this file lists. The SDK generates it from the conffiles.
  - {src: control/keep, dst: /lib/upgrade/keep.d/sheaf, file_info: {mode: 0644}}
  # openwrt.sh generates these two lists.
  - {src: sheaf.list, dst: /lib/apk/packages/sheaf.list, packager: apk, file_info: {mode: 0644}}
  - {src: sheaf.conffiles_static, dst: /lib/apk/packages/sheaf.conffiles_static, packager: apk, file_info: {mode: 0644}}
scripts:
  preinstall: control/preinst
  postinstall: control/postinst
  preremove: control/prerm
apk:
  scripts:
    preupgrade: control/preinst
    postupgrade: control/postinst
