package packaging

import (
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

// installFromFeed returns a directory with the files that the feed's package has for a CPU.
func installFromFeed(t *testing.T, cpu string) (root string) {
	built(t, cpu+"-slim")
	root = t.TempDir()
	arch := strings.TrimPrefix(cpus[cpu].qemu, "qemu-") // The SDK has the same names as qemu.
	run(t, "make", "-C", "openwrt/sheaf", "TOPDIR=../../testdata/sdk", "ARCH="+arch, "SHEAF_PACKAGES="+packages, "PKG_BUILD_DIR="+t.TempDir(), "ROOT="+root)
	return root
}

func TestOpenWrt(t *testing.T) {
	router, sheaf, root := built(t, "mips-slim"), built(t, runtime.GOARCH).binary, installFromFeed(t, "mips")
	run(t, "cmp", router.binary, root+"/usr/bin/sheaf")
	run(t, sheaf, "keygen", root+"/etc/sheaf/key")
	uci, toml, rc := root+"/etc/config/sheaf", root+"/var/etc/sheaf.toml", []string{"ash", "testdata/rc.sh", root, sheaf}
	start := func(config string) string {
		write(t, uci, config)
		return run(t, "busybox", rc...)
	}
	config := strings.ReplaceAll(read(t, uci), "/etc/", root+"/etc/")
	if told := start(config); told != "" {
		t.Errorf("it is not enabled, and starts: %s", told)
	}
	config = strings.Replace(config, "enabled '0'", "enabled 'yes'", 1)
	first := start(config)
	contains(t, first, "command "+sheaf+" up -c "+toml, "respawn", "file "+sheaf)

	if start(config+`config peer
		option name 'other'
		option endpoint '[fd00::1]:4747'
		list allowed '10.3.0.0/24'
		list allowed 'fd03::/64'
		option fingerprint `+run(t, sheaf, "keygen", root+"/other")) != first {
		t.Error("another peer restarts the gateway")
	}
	contains(t, read(t, toml), `name = "datacentre"`, `allowed = ["10.3.0.0/24", "fd03::/64", ]`)

	if start(strings.NewReplacer("#option", "option", "#list", "list", "# For all", `option month_file 'a"b\c' #`).Replace(config)) == first {
		t.Error("another MTU does not restart the gateway")
	}
	good := read(t, toml)
	contains(t, good, "mtu = 1400", `price = "4 EUR/GB"`, `billing_day = "15"`, `month_file = "a\"b\\c"`)

	write(t, uci, config+"list allowed 'nowhere'\n")
	if out, err := exec.Command("busybox", rc...).CombinedOutput(); err == nil || !strings.Contains(string(out), "nowhere") || read(t, toml) != good {
		t.Errorf("a wrong option: %v: %s", err, out)
	}

	write(t, uci, config+"config sheaf main\noption listen '192.0.2.77:4747'\n")
	if out, err := exec.Command("busybox", rc...).CombinedOutput(); err == nil || !strings.Contains(string(out), "no such address") {
		t.Errorf("an unassigned address: %v: %s", err, out)
	}
	contains(t, run(t, "busybox", append(rc, "boot")...), "up -c "+toml, "respawn")

	contains(t, start(strings.Replace(config, "# option config_file", "option config_file", 1)), "up -c "+root+"/etc/sheaf/sheaf.toml")

	// That file does not exist, so its check fails. procd then hears nothing, and keeps the running gateway.
	upgrade := exec.Command("env", append([]string{"APK_SCRIPT=post-upgrade", "busybox"}, rc...)...)
	if out, err := upgrade.CombinedOutput(); err == nil || strings.Contains(string(out), "respawn") {
		t.Errorf("an upgrade with apk restarts the gateway although the check fails: %v: %s", err, out)
	}
}
