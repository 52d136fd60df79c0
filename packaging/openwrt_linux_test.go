package packaging

import (
	"runtime"
	"strings"
	"testing"
)

// rcCommon stands in for /etc/rc.common, with every service enabled.
const rcCommon = `case $1:$2 in
*:enabled) ;;
*-refuse:start) . "$1"; start ;;
*) exec busybox ash /rc.sh "" /sheaf "$2" ;;
esac`

// A router without /run boots, runs the gateway and has its package removed. Its peers' subnets are
// blocked from before the network starts until the removal.
func TestOpenWrtLifeCycle(t *testing.T) {
	t.Run("feed", func(t *testing.T) { testLifeCycle(t, installFromFeed(t, runtime.GOARCH)) })
	t.Run("ipk", func(t *testing.T) {
		built(t, runtime.GOARCH+"-slim")
		control, root := unpackIPK(t, ipkPath(cpus[runtime.GOARCH].ipk))
		run(t, "rm", "-r", root+"/lib") // The router gets this machine's /lib.
		write(t, root+"/offline/lib/functions.sh", `default_postinst() { echo "enables $1"; }`)
		contains(t, run(t, "env", "IPKG_INSTROOT="+root+"/offline", control+"/postinst"), "enables "+control+"/postinst")
		write(t, root+"/prerm", strings.Replace(read(t, control+"/prerm"), `. "$IPKG_INSTROOT/lib/functions.sh"`, "default_prerm() { :; }", 1))
		testLifeCycle(t, root)
	})
}

// testLifeCycle runs the package whose files and prerm script are in root.
func testLifeCycle(t *testing.T, root string) {
	a := built(t, runtime.GOARCH+"-slim")
	needNamespaces(t)
	run(t, a.binary, "keygen", root+"/etc/sheaf/key")
	write(t, root+"/etc/config/sheaf", strings.NewReplacer("enabled '0'", "enabled '1'", "gw.example.net", "127.0.0.1").Replace(read(t, root+"/etc/config/sheaf"))+
		"\tlist allowed 'fd02::/64'\n")
	write(t, root+"/etc/rc.common", rcCommon)
	contains(t, read(t, root+"/etc/init.d/sheaf-refuse"), "\nSTART=18\n") // The network starts at 20.
	run(t, "cp", "testdata/rc.sh", root)

	// The router has this machine's shell and tools, but its own /etc, /var and network.
	holder := background(t, "unshare", "--net", "--mount", "sh", "-ec", `cd "$0"
		mv usr/bin/sheaf sheaf; mkdir -p dev proc var/run
		for d in bin lib lib64 sbin; do ln -s usr/$d $d; done
		for d in usr dev proc; do mount --rbind /$d $d; done
		touch up; exec sleep infinity`, root)
	await(t, "test", "-e", root+"/up")
	router := shell{"nsenter", "--net", "--mount", "--target", holder, "chroot", root, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec"}
	const routes = "ip route show type unreachable; ip -6 route show type unreachable"

	contains(t, router.run(t, "/etc/init.d/sheaf-refuse start >/dev/null; "+routes), "10.2.0.0/24")
	router.run(t, "ip link set lo up; ip link set lo down; ip link set lo up") // netifd does this when it starts.
	contains(t, router.run(t, "ACTION=ifup DEVICE=lo; . /etc/hotplug.d/iface/10-sheaf >/dev/null; "+routes), "10.2.0.0/24", "fd02::/64")

	write(t, root+"/var/pid", background(t, append(router, `exec $(/etc/init.d/sheaf start_service | sed -n 's/^command //p')`)...))
	router.await(t, "/sheaf status; test -S /var/run/sheaf/control -a ! -e /run")
	contains(t, router.run(t, "PKG_UPGRADE=1 sh /prerm; "+routes), "10.2.0.0/24")
	if left := router.run(t, "sh /prerm >&2; "+routes); left != "" {
		t.Errorf("the removal leaves:\n%s", left)
	}
}
