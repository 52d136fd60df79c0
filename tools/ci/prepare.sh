#!/bin/sh
# prepare.sh GROUP... installs the programs that the checks and the benchmarks need, unless they are installed already.
# It runs in the repository's root. The groups with Debian packages need root.
set -eu
go=${GO:-go}

apt_install() { tools/ci/apt-install.sh "$@"; }

# conda_install FOLDER PROGRAM PACKAGE... installs packages in a folder that lacks the program, if micromamba is on the PATH.
conda_install() {
	folder=$1 program=$2
	shift 2
	[ -x "$folder/$program" ] || ! command -v micromamba >/dev/null ||
		micromamba create -qy -p "$PWD/$folder" -c conda-forge "$@"
}

# build_runsc builds gVisor's sandbox at the version of sheaf's network stack, with the programs that it expects in
# gvisor-bin beside it. A module of its own keeps their dependencies out of go.mod.
build_runsc() {
	apt_install gcc libc6-dev
	gvisor=gvisor.dev/gvisor module=bin/runsc-module
	version=$("$go" list -m -f '{{.Version}}' $gvisor)
	rm -rf bin/runsc bin/gvisor-bin $module
	mkdir -p bin/gvisor-bin $module
	"$go" -C $module mod init runsc
	"$go" -C $module get "$gvisor/runsc@$version" "$gvisor/runsc/cmd/sentry@$version"
	"$go" -C $module build -o ../gvisor-bin/gvisor_sentry $gvisor/runsc/cmd/sentry

	sources=$("$go" -C $module list -m -f '{{.Dir}}' $gvisor)/runsc
	freestanding='-O2 -static -nostdlib -ffreestanding -fno-stack-protector'
	gcc $freestanding -o bin/gvisor-bin/gvisor-sentry-prewarmer "$sources/prewarmer/prewarmer.c"
	gcc $freestanding -o bin/gvisor-bin/gvisor-proc-umounter "$sources/procumounter/procumounter.c"
	gcc $freestanding -o bin/gvisor-bin/runsc-fd-parking "$sources/fdparking/fdparking.c"

	# runsc comes last, so that an interrupted build is repeated.
	"$go" -C $module build -o ../runsc $gvisor/runsc
}

network='mosquitto mosquitto-clients iproute2 ethtool tcpdump iputils-ping traceroute iperf3 dnsmasq-base nftables frr procps
	openssl gcc libc6-dev'
browser='chromium chromium-driver fonts-dejavu-core'

prepare() {
	case $1 in
	network)
		apt_install $network
		;;
	browser)
		apt_install $browser
		;;
	lab-core)
		apt_install $network cyclonedds-tools sudo python3 qemu-system-x86 $browser
		;;
	lab)
		prepare lab-core
		# The broker recipes are also tested on a newer mosquitto than Debian's.
		conda_install bin/mosquitto sbin/mosquitto mosquitto
		# The tests start their own brokers in their own namespaces, and ignore Debian's services.
		apt_install nats-server redis-server rabbitmq-server openvpn haproxy iptables \
			libmbedtls-dev libbearssl-dev libssl-dev \
			user-mode-linux nfs-kernel-server nfs-common kmod e2fsprogs \
			busybox curl tshark tcpreplay prometheus libvirt-daemon-system libvirt-clients
		;;
	sdks)
		# TestProviderSDKs connects the device SDKs of AWS and Azure to a mock. Their packages need no install scripts.
		# They require a newer Node.js than Debian's, and npm refuses an older one.
		sdks=e2e/testdata/sdks
		installed=$sdks/node_modules/.package-lock.json
		if [ ! -e $installed ] || [ $sdks/package-lock.json -nt $installed ]; then
			if ! command -v npm >/dev/null; then
				echo 'The tests of the SDKs need Node.js 26 and npm on the PATH. Install them from nodejs.org or conda-forge.' >&2
				exit 1
			fi
			(cd $sdks && npm ci --engine-strict --ignore-scripts --no-audit --no-fund)
		fi
		;;
	packagers)
		apt_install debootstrap systemd-container rpm buildah busybox daemontools qemu-user xz-utils groff-base \
			iproute2 nftables conntrack iptables openssl mosquitto mosquitto-clients
		;;
	kubernetes)
		# Debian has no Kubernetes server. Without micromamba, the test looks for the programs on the PATH.
		conda_install bin/kubernetes bin/kube-apiserver kubernetes-server kubernetes-client etcd
		;;
	runsc)
		if [ ! -e bin/runsc ] || [ ! -d bin/gvisor-bin ] || [ go.mod -nt bin/runsc ]; then
			build_runsc
		fi
		;;
	*)
		echo "prepare.sh: there is no group '$1': expected network, browser, lab-core, lab, sdks, packagers, kubernetes or runsc" >&2
		exit 2
		;;
	esac
}

for group; do
	prepare "$group"
done
