# A site in a container. Start one of the two services; see docs/install.md.
#
#   SHEAF_TOKEN=sheaf1_... docker compose up -d forward
#
# Only the first start needs the token. To keep it out of the environment, mount it as a secret
# and set SHEAF_TOKEN_FILE to its path.
#
# Both services set SHEAF_CONFIG, so commands such as "sheaf doctor" find the configuration in the volume.
# A hub keeps the CA from "init --broker-ca" and the sites' identities in its volume too, so mount their
# source files only for the command that reads them.
#
# A gateway that is stopped first delivers the messages that it holds, which can take 30 s.
services:
  # This service has no privileges. Clients connect to its port 1883 instead of the broker.
  # If the hub offers a subnet instead of a broker, name the server, as in ":1883=10.2.0.10:1883".
  # To reach another server, add --forward :PORT=ADDR:PORT to the command, once for each server.
  # These flags apply only to the first start. To change the ports later, edit sheaf.toml in the
  # volume.
  forward:
    image: sheaf:0.16.0
    profiles: [forward]
    command: [join, --up, --forward, ":1883"]
    environment:
      SHEAF_CONFIG: /var/lib/sheaf/sheaf.toml
      SHEAF_TOKEN: ${SHEAF_TOKEN:-}
    cap_drop: [ALL]
    # Remove the address to let other hosts connect.
    ports: ["127.0.0.1:1883:1883"]
    volumes: ["forward:/var/lib/sheaf"]
    restart: unless-stopped
    stop_grace_period: 60s

  # This service routes the hub's subnets through a TUN interface on the host.
  tun:
    image: sheaf:0.16.0
    profiles: [tun]
    user: "0:0"
    command: [join, --up]
    environment:
      SHEAF_CONFIG: /var/lib/sheaf/sheaf.toml
      SHEAF_TOKEN: ${SHEAF_TOKEN:-}
    cap_drop: [ALL]
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    network_mode: host
    volumes: ["tun:/var/lib/sheaf:nocopy"]
    restart: unless-stopped
    stop_grace_period: 60s

volumes:
  forward:
  tun:
