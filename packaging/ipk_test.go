package packaging

import (
	"path/filepath"
	"runtime"
	"testing"

	"sheaf/engine/version"
)

func ipkPath(architecture string) string {
	return filepath.Join(packages, "sheaf_"+version.Number+"_"+architecture+".ipk")
}

// unpackIPK extracts a package as opkg does. It is a compressed tar file that holds two more.
func unpackIPK(t *testing.T, path string) (control, data string) {
	t.Helper()
	control, data = t.TempDir(), t.TempDir()
	run(t, "bash", "-eo", "pipefail", "-c", `tar -xzOf "$0" ./control.tar.gz | tar -C "$1" -xz; tar -xzOf "$0" ./data.tar.gz | tar -C "$2" -xz`, path, control, data)
	return control, data
}

// The .ipk has the files of the feed's package, and one more that the SDK would generate.
func TestIPKMatchesTheFeed(t *testing.T) {
	built(t, runtime.GOARCH+"-slim")
	control, data := unpackIPK(t, ipkPath(cpus[runtime.GOARCH].ipk))
	contains(t, read(t, control+"/control"), "Package: sheaf\n", "Version: "+version.Number+"-1\n", "Depends: kmod-tun\n")
	contains(t, read(t, control+"/conffiles"), "/etc/config/sheaf\n")
	contains(t, read(t, data+"/lib/upgrade/keep.d/sheaf"), "/etc/sheaf/\n")
	contains(t, read(t, "openwrt/sheaf/Makefile"), "/conffiles\n/etc/config/sheaf\n"+read(t, data+"/lib/upgrade/keep.d/sheaf")+"endef\n")
	run(t, "sh", "-ec", `cd "$0"; test -x preinst -a -x postinst -a -x prerm`, control)

	feed := installFromFeed(t, runtime.GOARCH)
	run(t, "rm", "-r", data+"/lib", feed+"/prerm")
	wantSameFiles(t, data, feed)
}

// wantSameFiles compares the contents and the modes of the files in two directories.
func wantSameFiles(t *testing.T, dir, expected string) {
	t.Helper()
	run(t, "diff", "-r", expected, dir)
	const modes = `cd "$0"; find . -type f -printf '%m %p\n' | sort`
	if got, want := run(t, "sh", "-c", modes, dir), run(t, "sh", "-c", modes, expected); got != want {
		t.Errorf("the files have the modes\n%s\nexpected\n%s", got, want)
	}
}

// The bridge's file outlasts a firmware upgrade, and mosquitto needs ip_nonlocal_bind to start before the listener's LAN.
func TestFirmwareUpgradeKeepsTheBridgesSysctl(t *testing.T) {
	contains(t, read(t, "openwrt/control/keep"), "/etc/mosquitto/sheaf.d/\n", "/etc/sysctl.d/90-sheaf.conf\n")
}
