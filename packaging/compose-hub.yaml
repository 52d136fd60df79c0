# A hub beside its broker; see docs/install.md. If your broker already runs in Compose, copy the
# service "hub" and its volume into that project's file.
#
#   docker compose up -d
#   docker compose exec hub sheaf invite plant-7 --subnet 192.168.1.0/24 --map 10.77.0.0/16
#
# The sites reach the broker at 10.99.0.1:1883, for which the broker needs no published port.
services:
  mosquitto:
    image: eclipse-mosquitto:2
    # This port is only for devices that dial the broker's public name with TLS.
    ports: ["8883:8883"]
    volumes: ["./config:/mosquitto/config", "./certs:/mosquitto/certs"]
    restart: unless-stopped

  hub:
    image: sheaf:0.16.0
    # Enter this host's public name and the broker's service. These flags apply only to the first start.
    command: [init, --up, --userspace, --metered, --endpoint=gw.example.net, "--broker=mqtt://mosquitto"]
    depends_on: [mosquitto]
    environment:
      SHEAF_CONFIG: /var/lib/sheaf/sheaf.toml
    # To adopt a broker with its certificate, the hub must run as the owner of the broker's key.
    # Enter that user before the first start, because it will own the volume's files.
    user: "1883:1883"
    cap_drop: [ALL]
    ports: ["4747:4747/udp", "4747:4747/tcp"]
    volumes: ["hub:/var/lib/sheaf", "./certs:/certs:ro"]
    restart: unless-stopped
    # A gateway that is stopped first delivers the messages that it holds, which can take 30 s.
    # At a shutdown of the host, Docker stops the broker at the same time, so stop this service before a reboot.
    stop_grace_period: 60s

volumes:
  hub:
