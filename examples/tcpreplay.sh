#!/bin/sh
# Sends the packets of a capture through a live tunnel, and compares what arrives.
#
#   tcpreplay -> sheaf0 -> gateway ~~~ veth ~~~ gateway -> sheaf0 -> tcpdump
#                namespace "near"               namespace "far"
#
# The two network namespaces are new and have no other link, so no packet reaches a real host.
# It needs root, sheaf, iproute2, tcpdump and tcpreplay. Usage: tcpreplay.sh FILE
set -eu

dir=$(mktemp -d)
near=sheaf-near-$$
far=sheaf-far-$$
pids=
clean_up() {
	for pid in $pids; do
		kill "$pid" 2>/dev/null || true
	done
	wait
	ip netns delete $near || true
	ip netns delete $far || true
	rm -r "$dir"
}

# await runs a command until it succeeds, for at most 30 s.
await() {
	for _ in $(seq 150); do
		if "$@" >/dev/null 2>&1; then
			return 0
		fi
		sleep 0.2
	done
	return 1
}

# fail prints a message and the gateways' logs.
fail() {
	echo "$1" >&2
	cat "$dir"/*.log >&2
	exit 1
}

# packets prints each packet of a capture as one line of hexadecimal digits, in sorted order.
packets() {
	tcpdump -nn -x -r "$1" 2>/dev/null |
		awk '$1 == "0x0000:" && n++ { print "" } $1 ~ /^0x[0-9a-f]+:$/ { $1 = ""; printf "%s", $0 } END { if (n) print "" }' |
		sort
}

# all_arrived compares the packets that have arrived so far with those that were sent.
all_arrived() {
	packets "$dir/arrived.pcap" | comm -23 "$dir/sent" - >"$dir/missing"
	test ! -s "$dir/missing"
}

trap clean_up EXIT
trap 'exit 130' INT TERM
ip netns add $near
ip netns add $far

# 1. Convert the file to bare IP packets, which a TUN interface takes.
sheaf replay --check --gaps close --window 0 --quiet 0 --ack-wait 0 --ping-wait 0 --out "$dir/sent.pcap" "${1:?expected a capture}"
packets "$dir/sent.pcap" >"$dir/sent"

# 2. Connect two gateways in packet mode. Each accepts any address, so both directions of the capture cross from near to far.
ip -n $near link add wan type veth peer name wan netns $far
ip -n $near address add 198.18.0.1/30 dev wan
ip -n $far address add 198.18.0.2/30 dev wan
near_key=$(sheaf keygen "$dir/$near.key" 2>/dev/null)
far_key=$(sheaf keygen "$dir/$far.key" 2>/dev/null)
for gateway in $near $far; do
	cat >"$dir/$gateway.toml" <<EOF
key = "$gateway.key"
control = "$dir/$gateway.sock"
state_file = "off"
listen = ":4747"

[tun]
mtu = 65000
offload = false
EOF
done
cat >>"$dir/$near.toml" <<EOF
address = "198.18.1.1/32"

[[peer]]
name = "far"
fingerprint = "$far_key"
endpoint = "198.18.0.2:4747"
allowed = ["0.0.0.0/0", "::/0"]
reach = ["local"]
EOF
cat >>"$dir/$far.toml" <<EOF
address = "198.18.1.2/32"

[[peer]]
name = "near"
fingerprint = "$near_key"
allowed = ["0.0.0.0/0", "::/0"]
reach = ["0.0.0.0/0", "::/0", "peers"]
EOF
for gateway in $far $near; do
	ip -n "$gateway" link set wan up
	ip netns exec "$gateway" sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0
	ip netns exec "$gateway" sheaf up -c "$dir/$gateway.toml" >"$dir/$gateway.log" 2>&1 &
	pids="$pids $!"
done
await sheaf ping far --count 1 --control "$dir/$near.sock" || fail "the gateways did not connect"

# 3. Record what the far gateway delivers, and send the packets at their captured times.
ip netns exec $far tcpdump -i sheaf0 -Q in -B 65536 -U -w - >"$dir/arrived.pcap" 2>"$dir/tcpdump.log" &
pids="$pids $!"
await grep listening "$dir/tcpdump.log" || fail "tcpdump did not start"
ip netns exec $near tcpreplay --quiet --timer nano -i sheaf0 "$dir/sent.pcap" >"$dir/tcpreplay.log" 2>&1 || fail "tcpreplay failed"

# 4. Compare the packets byte for byte. Their order is ignored, because a tunnel keeps it only within a flow.
await all_arrived || true
sent=$(wc -l <"$dir/sent")
missing=$(wc -l <"$dir/missing")
echo "$((sent - missing)) of $sent packets arrived identical"
test "$missing" -eq 0 || fail "The tunnel has refused, lost or changed the others."
