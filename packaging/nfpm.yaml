# The .deb and the .rpm. build.sh fills this in, and runs nfpm in the folder of a target.
name: ${NAME}
arch: ${ARCH}
version: ${VERSION}
conflicts: ["${OTHER}"]
section: net
license: Apache-2.0
maintainer: The sheaf maintainers <maintainers@sheaf.invalid>
description: |-
  merges alike pub-sub packets across a WAN link
  Two gateways bind alike packets of MQTT, NATS, AMQP and others together at one
  end of a link, and hand the original packets out at the other, byte for byte.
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
