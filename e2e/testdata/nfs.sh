#!/bin/bash
# This script is the first process of User-mode Linux, whose root is the host's, read-only. It starts the kernel's NFS server
# and two clients, and runs a replica on each as hubs.yaml does. The kernel's command line sets WORK to the test's directory.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
export GODEBUG=asyncpreemptoff=1 # User-mode Linux can corrupt the vector registers during a signal.
trap 'echo "exit status $?"; tail -n 30 /run/pod?.log || true; echo o >/proc/sysrq-trigger; sleep infinity' EXIT

mount -t proc proc /proc
mount -t sysfs sysfs /sys
for dir in /run /var/lib /mnt; do mount -t tmpfs tmpfs $dir; done
install "$WORK/sheaf" /run/program
mkdir -p /run/lib /run/sheaf /run/etc/sheaf /var/lib/sheaf /var/lib/nfs/v4recovery /mnt/export
ln -s /usr/lib/uml/modules /run/lib/modules
modprobe -d /run -a nfsd nfsv4 veth
cp -L /etc/{hosts,passwd,group,nsswitch.conf,ld.so.cache,netconfig,protocols,services} /run/etc
mount --bind /run/etc /etc
ip link set lo up

# The server gives every file to user 50000, as an access point of EFS does.
mount /dev/ubda /mnt/export
install -d -o 50000 -g 50000 /mnt/export/volume
mount -t nfsd nfsd /proc/fs/nfsd
touch /var/lib/nfs/etab
exportfs -i -o rw,fsid=0,all_squash,anonuid=50000,anongid=50000,no_subtree_check,sync '*:/mnt/export'
echo 10 >/proc/fs/nfsd/nfsv4gracetime
rpc.mountd -N 2 -N 3
rpc.nfsd -N 3 4

# on N COMMAND runs a command on client N.
on() { nsenter --net="/run/netns/client$1" "${@:2}"; }

# pod N ARGUMENT... runs sheaf in the pod of client N.
pod() {
	nsenter --target "$(cat "/run/pod$1.pid")" --net --mount env SHEAF_CONFIG=/etc/sheaf/hub/sheaf.toml \
		setpriv --reuid 65532 --regid 65532 --clear-groups /run/program "${@:2}"
}

# await PATTERN FILE... waits until a line of each file matches. The test ends a wait that hangs.
await() {
	local file
	for file in "${@:2}"; do
		echo "$SECONDS s: waiting for '$1' in $file"
		until grep -s -q -E "$1" "$file"; do sleep 1; done
	done
}

# The clients cache attributes for an hour, so a replica sees only the changes for which it asks the server.
for n in 1 2; do
	ip netns add client$n
	ip link add veth$n type veth peer name eth0 netns client$n
	ip addr add 10.5.$n.1/24 dev veth$n
	ip link set veth$n up
	mkdir /mnt/client$n
	on $n unshare --uts sh -ec "ip addr add 10.5.$n.2/24 dev eth0; ip link set eth0 up; ip link set lo up; hostname client$n
		mount.nfs4 10.5.$n.1:/volume /mnt/client$n -o vers=4.1,actimeo=3600"
	on $n unshare --mount sh -ec "mount --bind /mnt/client$n /etc/sheaf; mount -t tmpfs tmpfs /var/lib/sheaf; mount -t tmpfs tmpfs /run/sheaf
		echo \$\$ >/run/pod$n.pid; exec sleep infinity" &
	await '^[0-9]+$' /run/pod$n.pid
	pod $n init --up --userspace --metered --endpoint=127.0.0.1 --broker=mqtt://10.2.0.10:1883 --no-check --listen=:4747 >/run/pod$n.log 2>&1 &
	await 'sheaf is up|^sheaf: ' /run/pod$n.log
	grep 'sheaf is up' /run/pod$n.log
done
await 'replicas=2' /run/pod?.log

# enrolAndRemove NAME lets a site join at each replica with one token, and then removes the first site.
enrolAndRemove() {
	local token n
	token=$(pod 1 invite "$1" --uses 2)
	for n in 2 1; do on $n /run/program join "$token" -c "/run/$1-$n/sheaf.toml" --forward 1884; done
	for n in 1 2; do await "peer added.*$1-$n" /run/pod?.log; done
	pod 1 peer remove "$1-1"
	await "peer removed.*$1-1" /run/pod2.log
}

enrolAndRemove small
cp "$WORK"/peers/* /mnt/client1/hub/peers
await 'peer added.*old-249' /run/pod?.log
enrolAndRemove large
pod 2 set split.window=7s
await 'reloaded' /run/pod1.log
# A replica would refuse the second file with the same address.
if grep 'level=ERROR' /run/pod?.log; then exit 1; fi
