package packaging

import (
	"math/rand/v2"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// standIn is a tree with a small file in place of the program, so that no CPU needs a build.
type standIn struct {
	root, out string
	source    string // source is the folder of openwrt.sh.
}

func newStandIn(t *testing.T, program string) standIn {
	built(t, runtime.GOARCH+"-slim")
	s := standIn{root: t.TempDir(), out: t.TempDir(), source: "."}
	write(t, s.root+"/usr/share/doc/sheaf/LICENSE", "")
	write(t, s.root+"/usr/bin/sheaf", program)
	run(t, "chmod", "+x", s.root+"/usr/bin/sheaf")
	run(t, "ln", "-s", packages+"/.tools", s.out)
	return s
}

// pack builds OpenWrt's packages, and returns their path without the architecture and the extension.
func (s standIn) pack(t *testing.T, version, cpu, override string) string {
	t.Helper()
	run(t, "env", "SOURCE_DATE_EPOCH=1700000000", "VERSION="+version, "IPK_ARCH="+override, s.source+"/openwrt.sh", s.out, s.root, cpu)
	return s.out + "/sheaf_" + version + "_"
}

func TestOpenWrtArchitectures(t *testing.T) {
	check := func(cpu, override, architecture string) {
		path := newStandIn(t, cpu).pack(t, "1.2.3", cpu, override) + architecture
		control, data := unpackIPK(t, path+".ipk")
		contains(t, read(t, control+"/control"), "Architecture: "+architecture+"\n")
		contains(t, read(t, data+"/usr/bin/sheaf"), cpu)
		control, data = unpackAPK(t, path+".apk")
		contains(t, read(t, control+"/.PKGINFO"), "\narch = "+architecture+"\n")
		contains(t, read(t, data+"/usr/bin/sheaf"), cpu)
	}
	for name, cpu := range cpus {
		check(name, "", cpu.ipk)
	}
	check("armv7", "ipq40xx", "ipq40xx")
}

// The packages depend neither on the time of the build, nor on the place and the times of the source files.
func TestOpenWrtPackagesAreReproducible(t *testing.T) {
	first, second := newStandIn(t, "program"), newStandIn(t, "program")
	second.source = t.TempDir()
	run(t, "cp", "-r", "openwrt", "openwrt.sh", second.source)
	run(t, "find", second.source, second.root, "-exec", "touch", "-d", "@1600000000", "{}", "+")
	a := first.pack(t, "1.2.3", "amd64", "")
	time.Sleep(time.Second) // The archives store times in seconds.
	b := second.pack(t, "1.2.3", "amd64", "")
	for _, name := range []string{"x86_64.ipk", "x86_64.apk"} {
		run(t, "cmp", a+name, b+name)
	}
}

// roomCheck returns the script that checks the free space for a program, and the kilobytes that it asks for.
func roomCheck(t *testing.T, program string) (script string, needed int) {
	t.Helper()
	control, _ := unpackIPK(t, newStandIn(t, program).pack(t, "1.2.3", "amd64", "")+"x86_64.ipk")
	script = control + "/preinst"
	return script, neededRoom(t, script)
}

// neededRoom returns the kilobytes of JFFS2 that a package's preinst script asks for.
func neededRoom(t *testing.T, script string) int {
	t.Helper()
	needed, err := strconv.Atoi(run(t, "sed", "-n", "s/^needed=//p", script))
	if err != nil {
		t.Fatal(err)
	}
	return needed
}

// JFFS2 compresses each page on its own, so a page that repeats the one before it saves nothing.
func TestNeededRoomFollowsTheProgram(t *testing.T) {
	const pages, pageSize, header, framing = 1024, 4096, 68, 64
	page := make([]byte, pageSize)
	rand.NewChaCha8([32]byte{}).Read(page)
	_, empty := roomCheck(t, "")
	for name, test := range map[string]struct {
		page  []byte
		least int // least is the number of bytes that one page takes, without its framing.
	}{
		"random": {page, header + pageSize},
		"zeros":  {make([]byte, pageSize), header},
	} {
		_, needed := roomCheck(t, strings.Repeat(string(test.page), pages))
		got := (needed - empty) * 1024 / pages
		if got < test.least || got > test.least+framing {
			t.Errorf("a page of %s counts as %d bytes, expected %d to %d", name, got, test.least, test.least+framing)
		}
	}
}

func TestOpenWrtNeedsRoom(t *testing.T) {
	script, needed := roomCheck(t, "program")
	enough, short := strconv.Itoa(needed), strconv.Itoa(needed-1)
	for _, test := range []struct {
		environment, argument, free string
		warns, fails                bool
	}{
		{"PKG_ROOT=/", "install", enough, false, false},
		{"PKG_ROOT=/", "install", short, true, true},
		{"PKG_ROOT=/", "install", "", false, false},
		{"PKG_ROOT=/", "upgrade", short, false, false},
		{"PKG_ROOT=/usr/local/", "install", enough, false, false},
		{"PKG_ROOT=/usr/local/", "install", short, true, true},
		{"APK_SCRIPT=pre-install", "1.2.3-r1", enough, false, false},
		{"APK_SCRIPT=pre-install", "1.2.3-r1", short, true, false},
		{"APK_SCRIPT=pre-upgrade", "1.2.3-r1", enough, false, false},
		{"APK_SCRIPT=pre-upgrade", "1.2.3-r1", short, true, false},
		{"APK_SCRIPT=pre-install IPKG_INSTROOT=/image", "1.2.3-r1", short, false, false},
	} {
		// Only the destination has free space.
		df := test.environment + `
			df() { echo header; case $2 in $PKG_ROOT*) echo overlay 9999 1 ` + test.free + ` ;; *) echo root 1 1 0 ;; esac; }
			. "$0"`
		out, err := exec.Command("busybox", "ash", "-c", df, script, test.argument).CombinedOutput()
		warned := strings.Contains(string(out), "about "+enough+" kB") && strings.Contains(string(out), "has "+short+" kB")
		if (err != nil) != test.fails || warned != test.warns || !warned && len(out) > 0 {
			t.Errorf("%+v: the script ends with %v and prints %q, want the case's failure and warning, and nothing else", test, err, out)
		}
	}
}
