#!/usr/bin/env bash
# machine.sh user|gvisor COMMAND... runs a command in a copy of the working tree, as on a machine that differs from CI's.
#
#   user    An ordinary user with umask 002, west of Greenwich, with /tmp in memory and a long TMPDIR.
#           The machine has no TUN driver and no IPv6, and the user cannot create namespaces.
#   gvisor  Root under gVisor's runsc, which the variable RUNSC names.
#
# Neither machine has a default route. They use this host's programs, and see Go's caches through overlays,
# so they compile nothing again and leave the caches unchanged. The script needs root.
set -euo pipefail
machine=${1:?usage: machine.sh user|gvisor COMMAND...}
go=${GO:-go}

if [ -z "${MACHINE_DIR:-}" ]; then
	"$go" mod download
	MACHINE_DIR=$(mktemp -d)
	trap 'rmdir "$MACHINE_DIR"' EXIT
	MACHINE_DIR=$MACHINE_DIR unshare --mount --net --pid --mount-proc --kill-child "$0" "$@"
	exit
fi
shift
root=$MACHINE_DIR/root

# overlay DIR PATH gives the machine a writable view of a directory.
overlay() {
	local changes
	changes=$(mktemp -d -p "$MACHINE_DIR")
	mkdir -p "$changes/upper" "$changes/work" "$root$2"
	mount -t overlay -o "lowerdir=$1,upperdir=$changes/upper,workdir=$changes/work" none "$root$2"
}

umask 022
mount -t tmpfs none "$MACHINE_DIR"
mkdir -p "$root"/{dev,home,proc,run,src,sys,var/lib}
mkdir -m 1777 "$root/tmp"
for dir in /bin /etc /lib* /sbin /usr; do
	if [ -L "$dir" ]; then
		cp -P "$dir" "$root"
	else
		overlay "$dir" "$dir"
	fi
done
printf '127.0.0.1 localhost\n::1 localhost\n' >"$root/etc/hosts"
rm -f "$root/etc/resolv.conf" # The resolver then asks only loopback.

overlay "$("$go" env GOROOT)" /opt/go
overlay "$("$go" env GOMODCACHE)" /opt/modules
overlay "$("$go" env GOCACHE)" /opt/cache
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$root/src"

# Go's cache of test results knows nothing of the machine, so -count=1 turns that cache off.
environment=(HOME=/home PATH=/opt/go/bin:/usr/bin:/bin:/usr/sbin:/sbin
	GOMODCACHE=/opt/modules GOCACHE=/opt/cache GOPROXY=off GOFLAGS=-count=1)

case $machine in
user)
	mount -t proc none "$root/proc"
	mount -t sysfs -o ro none "$root/sys"
	cp -a /dev/{fd,full,null,random,stderr,stdin,stdout,tty,urandom,zero} "$root/dev"
	mkdir -m 1777 "$root"/dev/{pts,shm}
	mount -t devpts -o newinstance,ptmxmode=666 none "$root/dev/pts"
	ln -s pts/ptmx "$root/dev/ptmx"

	ip link set lo up
	sysctl -qew net.ipv6.conf.all.disable_ipv6=1

	long_dir=/home/$(printf 'temporary%.0s' {1..10})
	mkdir -m 700 "$root$long_dir"
	chroot "$root" useradd --no-log-init --user-group --home-dir /home sheaf-tester
	chroot "$root" chown -R sheaf-tester: /home /src
	chroot "$root" find /opt/cache -maxdepth 1 -exec chown sheaf-tester: {} +

	# The kernel lets no process in a chroot create a user namespace, and the other kinds need privileges.
	umask 002
	chroot --userspec sheaf-tester:sheaf-tester "$root" \
		env -i -C /src "${environment[@]}" TZ=America/Los_Angeles TMPDIR="$long_dir" "$@"
	;;
gvisor)
	# runsc would write to a log file from its beginning, so its output goes through a pipe.
	"${RUNSC:?}" --root "$MACHINE_DIR/runsc" --ignore-cgroups --network=none \
		do --root "$root" --cwd / --force-overlay=false /usr/bin/env -i -C /src "${environment[@]}" "$@" 2>&1 | cat
	;;
*)
	echo "machine.sh: the machine is user or gvisor, not $machine" >&2
	exit 2
	;;
esac
