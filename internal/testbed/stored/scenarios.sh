# shellcheck shell=bash
# Each scenario sets up gateways as a user would, and keeps the files that they have stored. The tests expect the names,
# addresses and amounts below, so they must stay the same for all releases. record.sh defines the helpers.

readonly scenarios=(examples fleet layouts cloud adoption bridge guests replicas page)
readonly state=/var/lib/sheaf
readonly bridgeFlags=(--client-id depot --user site --out 'site/#' --out 'cmd/#' --in 'cmd/all/#' --max-size 64KiB --password-file /dev/stdin)

# Each complete configuration is a subject of its own, because most releases change only a few of them.
examples() {
	local file
	while read -r file; do
		keep hub "example/$(basename "$file" .toml)" "$file"
	done < <(grep -rl --include='*.toml' '^key = ' "$source/examples")
}

# A metered hub has a site with a mapped LAN, an open invitation, and a peer that has been removed.
fleet() {
	hub sheaf init --metered --endpoint gw.example.net --subnet 10.2.0.0/24 --yes
	keep hub init/routed /etc/sheaf/*
	hub sed -i '1i price = "4 EUR/GB"\nbudget = "1 GB/month"' /etc/sheaf/sheaf.toml
	hub sheaf peer add former --fingerprint "$(hub sheaf keygen /run/former.key)" --allowed 10.3.0.0/24
	hub sheaf peer add depot --fingerprint "$(hub sheaf keygen /run/depot.key)" --allowed 10.4.0.0/24 \
		--reach 10.2.0.10:1883 --budget '5 MB' --price '4 EUR/GB'
	start hub
	hub sheaf invite pump --uses 2 --subnet 192.168.1.0/24 --map 10.77.0.0/16 --reach 10.2.0.10:1883 >"$work/open.token"
	site sheaf join "$(cat "$work/open.token")" --yes
	keep site join/routed /etc/sheaf/*
	start site
	await site sheaf ping -c 1 hub
	hub sheaf set window=30ms routes=10.2.0.0/24,10.5.0.0/24,10.99.0.1 hub.endpoint=192.0.2.2:4747
	hub sheaf set --site pump-1 quiet=3ms
	hub sheaf peer remove former
	await hub grep released $state/invitations/assigned
	hub sheaf invite --replace pump-1 >"$work/replacement.token"
	site mosquitto_pub -h 10.2.0.10 -q 1 -t plant/1 -m 21.5
	stop site
	stop hub

	keep hub init/set /etc/sheaf/*
	keep hub peers $state/peers $state/*.files
	keep hub invitations $state/invitations "$work"/*.token
	keep hub state $state/*.state
	keep hub month $state/month
	keep hub bills $state/*.bills
	keep hub subnets $state/*.subnets
	keep site settings/fleet /etc/sheaf/sheaf.toml $state/*.settings
}

# These are the other configurations that init and join write, and the key files.
layouts() {
	hub sheaf keygen /run/key >"$work/fingerprint"
	keep hub key/new /run/key "$work/fingerprint"

	hub sheaf init --userspace --broker --endpoint gw.example.net
	keep hub init/broker /etc/sheaf/*
	start hub
	site sheaf join "$(hub sheaf invite plant)" --forward 1884 --yes
	keep site join/forward /etc/sheaf/*
	site sheaf join "$(hub sheaf invite lab --subnet 10.7.0.0/24)" --vm --yes -c /etc/guests/sheaf.toml
	keep site join/guests /etc/guests/*

	hub sheaf keygen /etc/sheaf/key >"$work/previous"
	hub sheaf rotate-key --yes
	hub sheaf keygen /etc/sheaf/key >"$work/fingerprint"
	keep hub key/rotating /etc/sheaf/key "$work/fingerprint" "$work/previous"
}

# The hub connects to a provider's broker with the identities of a site that answers TLS itself.
cloud() {
	hub sheaf init --metered --broker mqtts://broker.example.com --broker-ca "$work/ca.crt" --endpoint gw.example.net --yes
	keep hub init/cloud /etc/sheaf/*
	start hub
	site sheaf join "$(hub sheaf invite plant --certificate "$work/meter.crt" --key "$work/meter.key")" --tls --yes
	hub sheaf invite depot --certificate "$work/meter.crt" --key "$work/meter.key"
	stop hub

	keep site join/cloud /etc/sheaf/*
	keep site ca /etc/sheaf/tls-*
	keep hub identities $state/peers/plant.toml $state/peers.identities
	site sheaf bridge "${bridgeFlags[@]}" <<<secret >"$work/sheaf-bridge.conf"
	keep site recipe/managed "$work/sheaf-bridge.conf"
}

# The hub adopts a broker by its name, and a device proves its client certificate.
adoption() {
	hub sheaf init --metered --subnet 10.2.0.0/24 --endpoint gw.example.net --yes
	hub mkdir /run/broker
	hub cp "$work"/{broker,ca}.{crt,key} /run/broker
	start hub
	site sheaf join "$(hub sheaf invite plant --subnet 192.168.1.0/24)" --yes
	start site
	await site sheaf ping -c 1 hub
	hub sheaf set adopt+=broker.example.com:8883 --certificate /run/broker/broker.crt --key /run/broker/broker.key \
		--client-ca /run/broker/ca.crt --client-ca-key /run/broker/ca.key
	await site mosquitto_pub -h broker.example.com -p 8883 -q 1 -t plant/1 -m 21.5 \
		--cafile "$work/ca.crt" --cert "$work/meter.crt" --key "$work/meter.key"
	stop site
	stop hub

	keep hub init/adoption /etc/sheaf/sheaf.toml /etc/sheaf/key /etc/sheaf/*.join
	keep hub copies /etc/sheaf/*.certificates
	keep hub adopted $state/*.adopted
	keep hub proofs $state/peers/plant.toml $state/*.proofs
	keep site settings/adoption /etc/sheaf/sheaf.toml $state/*.settings
}

# A retained message crosses the site's bridge in each direction.
bridge() {
	hub sheaf init --metered --broker=10.2.0.10:1883 --endpoint gw.example.net --yes
	start hub
	site sheaf join "$(hub sheaf invite plant)" --yes
	start site
	await site sheaf ping -c 1 hub
	site service mosquitto restart
	site sheaf bridge --install "${bridgeFlags[@]}" <<<secret
	keep site recipe/relayed /etc/mosquitto/conf.d/sheaf-bridge.conf
	keep site bridge /etc/sheaf/*.bridge

	hub mosquitto_pub -r -q 1 -t cmd/all/valve -m open
	site mosquitto_sub -C 1 -W 20 -t cmd/all/valve
	site mosquitto_pub -r -q 1 -t cmd/all/lamp -m on
	hub mosquitto_sub -C 1 -W 20 -t cmd/all/lamp
	stop site
	keep site retained $state/*.retained
}

# A guest at a saved port uses the addresses 10.7.0.77 and fd07::77.
guests() {
	hub sheaf init --subnet 10.2.0.0/24 --endpoint gw.example.net --yes
	hub mkdir /etc/sheaf/ports
	printf '\n[vm]\naddress = ["10.7.0.1/24", "fd07::1/64"]\ndirectory = "ports"\n' | hub tee -a /etc/sheaf/sheaf.toml
	start hub
	hub sheaf port add nic stream:/run/sheaf/nic --save=/etc/sheaf/ports
	hub sheaf port add meter stream:/run/sheaf/meter --mac 52:54:00:00:00:12 --address 10.7.0.12 --save=/etc/sheaf/ports
	keep hub ports /etc/sheaf/sheaf.toml /etc/sheaf/ports

	# Each frame has its length, an Ethernet header, and an IP header without a payload.
	local ethernet=027368656166525400000077
	local ipv4=00000022${ethernet}08004500001400000000403b66540a07004d0a070001
	local ipv6=00000036${ethernet}86dd6000000000003b40fd070000000000000000000000000077fd070000000000000000000000000001
	basenc -d --base16 <<<"${ipv4^^}${ipv6^^}" | hub socat -u -,ignoreeof UNIX:/run/sheaf/nic &
	await hub sh -c 'sheaf port list | grep fd07::77'
	stop hub
	keep hub guests $state/*.guests
}

# A site connects to one replica while the other is frozen, so that the note of its arrival stays unread.
replicas() {
	hub sheaf init --userspace --broker --endpoint gw.example.net
	start hub
	site sheaf join "$(hub sheaf invite plant)" --forward 1884 --yes
	hub unshare --mount --net sh -c "mount -t tmpfs none /run && ip link set lo up && exec sheaf up" &
	await hub sh -c 'sheaf status --json | grep -E "other_replicas.: *1"'
	hub sheaf reload
	kill -STOP "$(pgrep --newest --exact sheaf)"
	start site
	await hub sh -c "ls $state/invitations/arrivals/*"
	keep hub replicas $state/invitations/{replicas,arrivals,reload} $state/peers/plant.toml
}

# The gateway generates the token of its status page.
page() {
	hub sheaf init --subnet 10.2.0.0/24 --endpoint gw.example.net --yes
	hub sed -i '1i http = "127.0.0.1:9477"' /etc/sheaf/sheaf.toml
	start hub
	stop hub
	keep hub page $state/*.page-token
}
