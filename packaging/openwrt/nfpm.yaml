# The .ipk, which ipk.sh builds without the SDK. It has the same files as the package of sheaf/Makefile.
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
  - {src: ipk/keep, dst: /lib/upgrade/keep.d/sheaf, file_info: {mode: 0644}}
scripts:
  preinstall: ipk/preinst
  postinstall: ipk/postinst
  preremove: ipk/prerm
