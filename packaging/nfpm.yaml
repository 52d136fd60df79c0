# The .deb and the .rpm. build.sh fills this in, and runs nfpm in the folder of a target.
name: ${NAME}
arch: ${ARCH}
version: ${VERSION}
conflicts: ["${OTHER}"]
section: net
license: Apache-2.0
maintainer: The sheaf maintainers <maintainers@sheaf.invalid>
description: |-
  tunnel that reduces the bandwidth of pub-sub traffic
  sheaf compresses MQTT, NATS, AMQP and similar traffic on slow or metered links.
  One gateway merges similar packets, and the other rebuilds them byte for byte.
contents:
  - {src: usr/, dst: /usr}
  - {dst: /usr/share/doc/sheaf, type: dir}
scripts:
  postinstall: "@source@/packaging/scripts/postinstall"
  preremove: "@source@/packaging/scripts/preremove"
  postremove: "@source@/packaging/scripts/postremove"
deb:
  compression: "@compression@"
rpm:
  compression: "@compression@"
  buildhost: localhost
overrides:
  deb:
    depends: [systemd | passwd]
