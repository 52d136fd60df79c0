package packaging

import (
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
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
	run(t, "sh", "-ec", `cd "$0"; test -x preinst -a -x postinst -a -x prerm`, control)

	feed := installFromFeed(t, runtime.GOARCH)
	run(t, "rm", "-r", data+"/lib", feed+"/prerm")
	run(t, "diff", "-r", feed, data)
	const modes = `cd "$0"; find . -type f -printf '%m %p\n' | sort`
	if got, want := run(t, "sh", "-c", modes, data), run(t, "sh", "-c", modes, feed); got != want {
		t.Errorf("the files have the modes\n%s\nexpected\n%s", got, want)
	}
}

// A script stands in for the program, so that no CPU needs a build.
func TestIPKArchitectures(t *testing.T) {
	built(t, runtime.GOARCH+"-slim")
	root, out := t.TempDir(), t.TempDir()
	write(t, root+"/usr/share/doc/sheaf/LICENSE", "")
	run(t, "ln", "-s", packages+"/.tools", out)
	check := func(cpu, override, architecture string) {
		write(t, root+"/usr/bin/sheaf", cpu)
		run(t, "env", "VERSION=1.2.3", "IPK_ARCH="+override, "./ipk.sh", out, root, cpu)
		control, data := unpackIPK(t, out+"/sheaf_1.2.3_"+architecture+".ipk")
		contains(t, read(t, control+"/control"), "Architecture: "+architecture+"\n")
		contains(t, read(t, data+"/usr/bin/sheaf"), cpu)
	}
	for name, cpu := range cpus {
		check(name, "", cpu.ipk)
	}
	check("armv7", "ipq40xx", "ipq40xx")
}

func TestIPKNeedsRoom(t *testing.T) {
	gate(t)
	for _, test := range []struct {
		action, dest, free string
		installs           bool
	}{
		{"install", "/", "8192", true}, {"install", "/", "8191", false}, {"upgrade", "/", "100", true}, {"install", "/", "", true},
		{"install", "/usr/local/", "8192", true}, {"install", "/usr/local/", "8191", false},
	} {
		// Only the destination has free space.
		df := `PKG_ROOT=` + test.dest + `
			df() { echo header; case $2 in $PKG_ROOT*) echo overlay 9999 1 ` + test.free + ` ;; *) echo root 1 1 0 ;; esac; }
			. openwrt/ipk/preinst`
		out, err := exec.Command("busybox", "ash", "-c", df, "preinst", test.action).CombinedOutput()
		if (err == nil) != test.installs || strings.Contains(string(out), "has 8191 kB") == test.installs {
			t.Errorf("%s in %s with %q kB: %v: %s", test.action, test.dest, test.free, err, out)
		}
	}
}
