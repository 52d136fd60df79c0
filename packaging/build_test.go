package packaging

import (
	"debug/buildinfo"
	"debug/elf"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/version"
)

// packages is the folder of what the tests have built.
var packages string

func TestMain(m *testing.M) {
	var err error
	if packages, err = os.MkdirTemp("", "sheaf-packages"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(packages)
	m.Run()
}

// gate skips a test that builds packages, unless that was asked for.
func gate(t *testing.T) {
	t.Helper()
	if os.Getenv("E2E") != "1" {
		t.Skip("needs root, programs from Debian and E2E=1: make test-packages")
	}
}

// run returns what a command prints, without the space around it. It has to succeed.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("running %v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// await runs a command until it succeeds. It counts tries, not time, for a busy machine's sake.
func await(t *testing.T, command ...string) {
	t.Helper()
	for range 1200 {
		if exec.Command(command[0], command[1:]...).Run() == nil {
			return
		}
		time.Sleep(250 * time.Millisecond)
	}
	run(t, command[0], command[1:]...)
}

func contains(t *testing.T, text string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// write makes a file, and the folders above it.
func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// cpus has what others call the processor of a target, and a setting that its build has.
var cpus = map[string]struct{ goarch, deb, rpm, ipk, qemu, setting string }{
	"amd64":  {"amd64", "amd64", "x86_64", "x86_64", "qemu-x86_64", "GOAMD64=v1"},
	"arm64":  {"arm64", "arm64", "aarch64", "aarch64_cortex-a53", "qemu-aarch64", "GOARM64=v8.0"},
	"armv7":  {"arm", "armhf", "armv7hl", "arm_cortex-a7_neon-vfpv4", "qemu-arm", "GOARM=7"},
	"mips":   {"mips", "mips", "mips", "mips_24kc", "qemu-mips", "GOMIPS=softfloat"},
	"mipsle": {"mipsle", "mipsel", "mipsel", "mipsel_24kc", "qemu-mipsel", "GOMIPS=softfloat"},
}

// artifacts are the paths of what build.sh makes of a target.
type artifacts struct {
	root, binary, tarball, deb, rpm string
	emulator                        []string // the command that runs binary; none for this machine's
}

var (
	building sync.Mutex
	finished = map[string]bool{}
)

// built builds a target, unless a test has done so before.
func built(t *testing.T, target string) artifacts {
	t.Helper()
	gate(t)
	building.Lock()
	defer building.Unlock()
	cpu, slim := strings.CutSuffix(target, "-slim")
	name, xz := "sheaf", "-0" // only the slim one's size is judged
	if slim {
		name, xz = "sheaf-slim", ""
	}
	if !finished[target] {
		run(t, "env", "XZ_OPT="+xz, "./build.sh", packages, target)
		finished[target] = true
	}
	root, file := filepath.Join(packages, target), filepath.Join(packages, name+"_"+version.Number+"_"+cpu)
	a := artifacts{root: root, binary: root + "/usr/bin/sheaf", tarball: file + ".tar.xz", deb: file + ".deb", rpm: file + ".rpm"}
	if cpus[cpu].goarch != runtime.GOARCH {
		a.emulator = []string{cpus[cpu].qemu}
	}
	return a
}

// The three packages of a target hold the same files, and its program is static, knows what
// it is, and rebuilds a capture byte for byte.
func TestTargets(t *testing.T) {
	gate(t)
	for _, target := range []string{"amd64", "arm64", "armv7", "mipsle", "mipsle-slim", "mips-slim"} {
		t.Run(target, func(t *testing.T) {
			a, cpu := built(t, target), cpus[strings.TrimSuffix(target, "-slim")]
			contains(t, run(t, "dpkg-deb", "-f", a.deb), "Architecture: "+cpu.deb+"\n", "Version: "+version.Number+"\n")
			contains(t, run(t, "rpm", "-qip", a.rpm), "Architecture: "+cpu.rpm+"\n", ": "+version.Number+"\n")
			tar, deb, rpm := t.TempDir(), t.TempDir(), t.TempDir()
			run(t, "tar", "-C", tar, "-xf", a.tarball)
			run(t, "dpkg-deb", "-x", a.deb, deb)
			run(t, "rpm", "--root", rpm, "--dbpath", "/db", "-i", "--ignorearch", "--nodeps", "--noscripts", a.rpm)
			for _, unpacked := range []string{tar, deb, rpm} {
				run(t, "diff", "-r", a.root+"/usr", unpacked+"/usr")
				run(t, "test", "-x", unpacked+"/usr/bin/sheaf")
			}
			if strings.HasSuffix(target, "-slim") {
				_, ipk := unpackIPK(t, ipkPath(cpu.ipk))
				run(t, "cmp", a.binary, ipk+"/usr/bin/sheaf")
				_, apk := unpackAPK(t, apkPath(cpu.ipk))
				run(t, "cmp", a.binary, apk+"/usr/bin/sheaf")
			}
			checkStatic(t, a.binary)
			info, err := buildinfo.ReadFile(a.binary)
			if err != nil {
				t.Fatal(err)
			}
			contains(t, info.String(), cpu.setting)
			sheaf := func(args ...string) string { return run(t, "env", append(append(a.emulator, a.binary), args...)...) }
			contains(t, sheaf("version"), version.Number, "commit "+run(t, "git", "rev-parse", "--short=12", "HEAD"), runtime.Version(), "linux/"+cpu.goarch)
			key := filepath.Join(t.TempDir(), "key")
			contains(t, sheaf("keygen", key), run(t, built(t, runtime.GOARCH).binary, "keygen", key))
			sheaf("replay", "../testdata/fanout-10-ipv6.pcap.gz") // fails if a packet differs
		})
	}
}

func checkStatic(t *testing.T, path string) {
	t.Helper()
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP || p.Type == elf.PT_DYNAMIC {
			t.Errorf("%s is linked dynamically", path)
		}
	}
}

// What `make build` would run, with the program going elsewhere.
func TestMakeBuild(t *testing.T) {
	gate(t)
	t.Chdir("..")
	path := filepath.Join(t.TempDir(), "sheaf")
	run(t, "sh", "-ec", strings.ReplaceAll(run(t, "make", "--no-print-directory", "-n", "build"), "bin/sheaf", path))
	checkStatic(t, path)
	contains(t, run(t, path, "version", "--json"), `"commit":"`+run(t, "git", "rev-parse", "--short=12", "HEAD"))
}

func TestManPagesAndCompletions(t *testing.T) {
	a := built(t, runtime.GOARCH)
	t.Chdir(a.root + "/usr/share")
	if warnings := run(t, "sh", "-ec", "for page in man/man8/*; do zcat $page | groff -k -man -Tutf8 -ww -z 2>&1; done"); warnings != "" {
		t.Errorf("groff warns about the man pages:\n%s", warnings)
	}
	contains(t, run(t, "sh", "-c", "zcat man/man8/sheaf-up.8.gz | groff -man -Tascii -P-cbu"), "sheaf-up - Run a gateway", "-c, --config FILE", "sheaf(8)")
	contains(t, run(t, "bash", "-ec", ". bash-completion/completions/sheaf; complete -p sheaf"), "__start_sheaf")
	contains(t, read(t, "zsh/vendor-completions/_sheaf"), "#compdef sheaf")
	contains(t, read(t, "fish/vendor_completions.d/sheaf.fish"), "complete -c sheaf")
	contains(t, run(t, a.binary, "__complete", "status", "--wa"), "--watch") // what all three ask
}

func TestOneVersion(t *testing.T) {
	for path, before := range map[string]string{
		"openwrt/sheaf/Makefile": "PKG_VERSION:=", "Containerfile": "sheaf:", "compose.yaml": "image: sheaf:", "../docs/install.md": "sheaf_",
		"kubernetes/clients.yaml": "image: sheaf:", "kubernetes/broker.yaml": "image: sheaf:", "kubernetes/hubs.yaml": "image: sheaf:",
		"compose-hub.yaml": "image: sheaf:",
	} {
		contains(t, read(t, path), before+version.Number)
	}
}
