package packaging

import (
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"sheaf/engine/version"
	_ "sheaf/internal/testbed/testenv"
)

func apkPath(architecture string) string {
	return strings.TrimSuffix(ipkPath(architecture), ".ipk") + ".apk"
}

// unpackAPK extracts a package as apk does. An unsigned package is two compressed tar files in a row,
// and the first holds the checksum of the second.
func unpackAPK(t *testing.T, path string) (control, data string) {
	t.Helper()
	whole := read(t, path)
	rest := strings.NewReader(whole)
	first, err := gzip.NewReader(rest)
	if err != nil {
		t.Fatal(err)
	}
	first.Multistream(false)
	if _, err := io.Copy(io.Discard, first); err != nil {
		t.Fatal(err)
	}
	boundary := len(whole) - rest.Len()
	extract := func(archive string) string {
		dir, file := t.TempDir(), t.TempDir()+"/archive"
		write(t, file, archive)
		run(t, "tar", "-C", dir, "-xzf", file)
		return dir
	}
	control, data = extract(whole[:boundary]), extract(whole[boundary:])
	contains(t, read(t, control+"/.PKGINFO"), fmt.Sprintf("\ndatahash = %x\n", sha256.Sum256([]byte(whole[boundary:]))))
	return control, data
}

// The .apk has the scripts and the files of the .ipk, and the two lists that OpenWrt reads.
func TestAPKMatchesTheIPK(t *testing.T) {
	built(t, runtime.GOARCH+"-slim")
	ipkControl, ipkData := unpackIPK(t, ipkPath(cpus[runtime.GOARCH].ipk))
	control, data := unpackAPK(t, apkPath(cpus[runtime.GOARCH].ipk))
	contains(t, read(t, control+"/.PKGINFO"), "pkgname = sheaf\n", "\npkgver = "+version.Number+"-r1\n", "\ndepend = kmod-tun\n")
	for name, same := range map[string]string{
		"pre-install": "preinst", "pre-upgrade": "preinst", "post-install": "postinst", "post-upgrade": "postinst", "pre-deinstall": "prerm",
	} {
		run(t, "cmp", control+"/."+name, ipkControl+"/"+same)
	}

	lists := data + "/lib/apk/packages/sheaf"
	files := run(t, "sh", "-c", `find "$0" -type f -printf '/%P\n' | LC_ALL=C sort`, ipkData) + "\n"
	if got := read(t, lists+".list"); got != files {
		t.Errorf("the list of files is\n%s\nexpected\n%s", got, files)
	}
	conffiles := fmt.Sprintf("/etc/config/sheaf %x\n", sha256.Sum256([]byte(read(t, data+"/etc/config/sheaf"))))
	if got := read(t, lists+".conffiles_static"); got != conffiles {
		t.Errorf("the configuration files are %q, expected %q", got, conffiles)
	}
	run(t, "rm", "-r", data+"/lib/apk")
	wantSameFiles(t, data, ipkData)
}

// functionsReport stands in for OpenWrt's /lib/functions.sh, and prints what its functions would go by.
const functionsReport = `
	default_postinst() { echo "starts $pkgname upgrade=${PKG_UPGRADE:-0}"; }
	default_prerm() { echo "stops $pkgname upgrade=${PKG_UPGRADE:-0}"; }`

// An upgrade must not enable a service that the user has disabled.
func TestAPKScripts(t *testing.T) {
	control, root := unpackAPK(t, newStandIn(t, "program").pack(t, "1.2.3", "amd64", "")+"x86_64.apk")
	write(t, root+"/lib/functions.sh", functionsReport)
	for script, want := range map[string]string{
		"post-install":  "starts sheaf upgrade=0",
		"post-upgrade":  "starts sheaf upgrade=1",
		"pre-deinstall": "stops sheaf upgrade=0",
	} {
		got := run(t, "env", "IPKG_INSTROOT="+root, "APK_SCRIPT="+script, "busybox", "ash", control+"/."+script, "1.2.3-r1")
		if got != want {
			t.Errorf("%s printed %q, expected %q", script, got, want)
		}
	}
}

// apkRoot fills the directory $0 with a shell and an empty database of packages.
const apkRoot = `cd "$0"
	mkdir -p bin proc tmp
	cp "$(command -v busybox)" bin
	for library in $(ldd bin/busybox | grep -o '/[^ ]*'); do cp --parents "$library" .; done
	for tool in sh awk df; do ln -s busybox bin/$tool; done
	apk --root . --no-network add --initdb --arch mipsel_24kc`

// The real apk installs, upgrades, downgrades and removes the package.
func TestAPKLifeCycle(t *testing.T) {
	gate(t)
	if _, err := exec.LookPath("apk"); err != nil {
		t.Skip("needs apk of apk-tools 3 on the PATH")
	}
	older := newStandIn(t, "older").pack(t, "0.9.0", "mipsle", "")
	newer := newStandIn(t, "newer").pack(t, "0.10.0", "mipsle", "")
	root := t.TempDir()
	write(t, root+"/lib/functions.sh", functionsReport)
	write(t, root+"/etc/rc.common", `echo "runs $1 $2"`)
	run(t, "sh", "-ec", apkRoot, root)
	apk := func(succeeds bool, args ...string) string {
		t.Helper()
		script := `mount -t proc none "$0/proc"; exec apk --root "$0" --no-network --allow-untrusted --force-non-repository "$@"`
		out, err := exec.Command("unshare", append([]string{"--mount", "sh", "-ec", script, root}, args...)...).CombinedOutput()
		if (err == nil) != succeeds {
			t.Fatalf("apk %v: %v\n%s", args, err, out)
		}
		return string(out)
	}

	contains(t, apk(false, "add", older+"mipsel_24kc.apk"), "kmod-tun (no such package)")
	apk(true, "add", "--virtual", "kmod-tun")
	contains(t, apk(false, "add", older+"mipsel_74kc.apk"), "mipsel_74kc")
	contains(t, apk(true, "add", older+"mipsel_24kc.apk"), "starts sheaf upgrade=0")
	write(t, root+"/etc/config/sheaf", "edited")
	write(t, root+"/etc/sheaf/key", "secret")

	for _, step := range []struct{ verb, path, program string }{{"Upgrading", newer, "newer"}, {"Downgrading", older, "older"}} {
		out := apk(true, "add", step.path+"mipsel_24kc.apk")
		contains(t, out, step.verb+" sheaf", "starts sheaf upgrade=1")
		contains(t, read(t, root+"/usr/bin/sheaf"), step.program)
		if strings.Contains(out, "sheaf down") {
			t.Errorf("the peers' subnets were unblocked:\n%s", out)
		}
	}

	contains(t, apk(true, "del", "sheaf"), "runs /etc/init.d/sheaf down", "stops sheaf upgrade=0")
	left := run(t, "sh", "-c", `cd "$0"; find . -type f -path '*sheaf*' ! -name '*.apk-new' | LC_ALL=C sort | xargs grep -H ''`, root)
	if want := "./etc/config/sheaf:edited\n./etc/sheaf/key:secret"; left != want {
		t.Errorf("the removal leaves\n%s\nexpected\n%s", left, want)
	}
}
