#!/usr/bin/env bash
# Runs a release as a hub and as a site, and adds the files that it stores to testdata. The package comment says when.
#
#	record.sh VERSION PROGRAM SOURCE [SCENARIO...]
#
# PROGRAM is the release's sheaf, and SOURCE is its checkout. The script needs user namespaces, /dev/net/tun, mosquitto
# with its clients, nft, openssl and socat. Each scenario has two hosts of its own, which cannot reach any other:
#
#	192.168.1.1 site 192.0.2.3 ------ 192.0.2.2 hub 10.2.0.10 (mosquitto)
set -euo pipefail
here=$(dirname "$(realpath "$0")")
# shellcheck source=internal/testbed/stored/scenarios.sh
. "$here/scenarios.sh"
version=$1 program=$(realpath "$2") source=$(realpath "$3")
shift 3

# The scenario's PID namespace ends all of its processes.
if [ $$ != 1 ]; then
	(($#)) || set -- "${scenarios[@]}"
	# "sheaf bridge" uses the gateway's relay only if the configuration is on a disk.
	disk=$(mktemp -d -p /var/tmp)
	trap 'rm -rf "$disk"' EXIT
	for scenario; do
		DISK=$(mktemp -d -p "$disk") unshare --map-root-user --mount --net --pid --fork --kill-child --mount-proc \
			"$0" "$version" "$program" "$source" "$scenario"
	done
	sed -i "/^$version /d" "$here/testdata/releases"
	date -u "+$version %FT%TZ" >>"$here/testdata/releases"
	exit
fi

# A scenario's patterns must reach the host whose files they name.
set -f
work=/mnt
mount --bind "$DISK" $work
mkdir $work/bin
cp "$program" $work/bin/sheaf
export PATH=$work/bin:/usr/sbin:/usr/bin:/sbin:/bin TZ=UTC
declare -A holder gateway

on() { nsenter --target "${holder[$1]}" --mount --net --uts "${@:2}"; }
hub() { on hub "$@"; }
site() { on site "$@"; }

# await repeats a command until it succeeds.
await() {
	local deadline=$((SECONDS + 60))
	until "$@" >/dev/null 2>&1; do
		((SECONDS < deadline)) || { "$@" && break || return; }
		sleep 0.2
	done
}

# start runs a host's gateway.
start() {
	nsenter --target "${holder[$1]}" --mount --net --uts sheaf up &
	gateway[$1]=$!
	await "$1" sh -c 'sheaf status --json | grep fingerprint'
}

stop() {
	kill "${gateway[$1]}"
	wait "${gateway[$1]}"
}

# form prints the files of a directory without the values that differ between runs.
form() {
	(cd "$1" && find . -type f -exec sh -c 'echo "$1"; cat "$1"; echo' sh {} \;) | tr -cd '\n -~' | sed -E \
		-e '/^# /{/\(version|Written by|calls this site/!d}' -e 's/ +(# .*)?$//' -e '/^$/d' \
		-e '/^-----BEGIN/,/^-----END/{/^-----/!d}' \
		-e 's/\b[0-9A-Z]{7}\b|\b[0-9A-Z]{26}\b|\b[0-9a-f]{8,}\b|[0-9A-Za-z+/_=]{40,}/X/g' \
		-e '/\{"/s/\b[0-9]{2,}\b|T[0-9:.]+Z|_ns":[0-9X]+/X/g' | sort
}

# keep HOST SUBJECT PATTERN... copies files to testdata, unless another release has stored them in the same form.
keep() {
	local subject=$here/testdata/$2 other
	rm -rf $work/kept "${subject:?}/$version"
	mkdir -p $work/kept "$subject"
	on "$1" sh -c "cp -r ${*:3} $work/kept"
	find $work/kept -empty -delete
	while read -r other; do
		[ "$(form "$other")" != "$(form $work/kept)" ] || return 0
	done < <(find "$subject" -mindepth 1 -maxdepth 1)
	cp -r --no-preserve=mode $work/kept "$subject/$version"
}

# addHost creates a host with its own name, network, /etc, /run and /var/lib.
addHost() {
	local etc=$work/$1.etc
	mkdir -p "$etc"/{init.d,mosquitto/conf.d,sysctl.d}
	cp -a /etc/{alternatives,ld.so.cache} "$etc"
	printf '%s:x:0:0::/:/bin/false\n' root mosquitto >"$etc/passwd"
	printf '%s:x:0:\n' root mosquitto >"$etc/group"
	printf '127.0.0.1 localhost\n192.0.2.2 gw.example.net\n10.2.0.10 broker.example.com\n' >"$etc/hosts"
	printf 'user root\nlistener 1883\nallow_anonymous true\npersistence_location /var/lib/\ninclude_dir /etc/mosquitto/conf.d\n' \
		>"$etc/mosquitto/mosquitto.conf"
	install /dev/stdin "$etc/init.d/mosquitto" <<-'END'
		#!/bin/sh
		[ "$1" = restart ] || exit 0
		[ ! -f /run/mosquitto.pid ] || kill "$(cat /run/mosquitto.pid)"
		flock /run/mosquitto.lock sh -c 'echo $$ >/run/mosquitto.pid; exec mosquitto -c /etc/mosquitto/mosquitto.conf' >/dev/null 2>&1 &
		sleep 1
	END

	unshare --mount --net --uts sh -ec "mount --bind $etc /etc; mount -t tmpfs -o mode=755 none /run
		mount -t tmpfs -o mode=755 none /var/lib; hostname $1; touch $work/$1.ready; exec sleep infinity" &
	holder[$1]=$!
	await test -e "$work/$1.ready"
	on "$1" sh -ec "ip link set lo up; ip link add lan up type veth peer name switch; ip link set switch up; ip address add $2 dev lan"
}

# issue NAME [OPTION...] creates a key and its certificate.
issue() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 -subj "/CN=$1" \
		-keyout "$work/$1.key" -out "$work/$1.crt" "${@:2}" 2>/dev/null
}

addHost hub 10.2.0.10/24
addHost site 192.168.1.1/24
ip link add wan netns "${holder[hub]}" type veth peer name wan netns "${holder[site]}"
hub sh -ec 'ip address add 192.0.2.2/24 dev wan; ip link set wan up'
site sh -ec 'ip address add 192.0.2.3/24 dev wan; ip link set wan up; ip route add default via 192.0.2.2'

leaf=(-CA "$work/ca.crt" -CAkey "$work/ca.key" -addext basicConstraints=CA:FALSE)
issue ca
issue broker "${leaf[@]}" -addext subjectAltName=DNS:broker.example.com
issue meter "${leaf[@]}"
printf 'listener 8883\ncertfile %s\nkeyfile %s\ncafile %s\nrequire_certificate true\n' \
	$work/broker.crt $work/broker.key $work/ca.crt >$work/hub.etc/mosquitto/conf.d/tls.conf
hub service mosquitto restart

"$1" </dev/null
