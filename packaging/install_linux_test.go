package packaging

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// checkLinks checks that every relative link in the installed documentation leads to a file.
func checkLinks(t *testing.T, dir string) {
	t.Helper()
	link, links := regexp.MustCompile(`\]\(([^)#:, ]+)[)#]`), 0
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".md") {
			return err
		}
		for _, m := range link.FindAllStringSubmatch(read(t, path), -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), m[1])); err != nil {
				t.Errorf("%s links to a file that is not installed: %v", path, err)
			}
			links++
		}
		return nil
	})
	if err != nil || links == 0 {
		t.Errorf("%d links: %v", links, err)
	}
}

// A page must be installed even if no other links to it, because a message may name it.
func TestEveryPageIsInstalled(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	dir := t.TempDir()
	write(t, dir+"/sheaf", "#!/bin/sh\n"+`[ "$1" != man ] || touch "$2/sheaf.8" "$2/sheaf-up.8"`)
	run(t, "chmod", "+x", dir+"/sheaf")
	run(t, "env", "-C", "..", "packaging/stage.sh", dir, "/usr", dir+"/sheaf")
	list := func(root string) string {
		return run(t, "env", "-C", root, "sh", "-c", "find docs -name '*.md' | sort")
	}
	if got, want := list(dir+"/usr/share/doc/sheaf"), list(".."); got != want {
		t.Errorf("installed:\n%s\nin the source:\n%s", got, want)
	}
	capture := regexp.MustCompile(`testdata/\S+\.pcap\.gz`).FindString(read(t, "../README.md"))
	run(t, "cmp", "../"+capture, dir+"/usr/share/doc/sheaf/examples/"+filepath.Base(capture))
}

func TestPackagedDocumentation(t *testing.T) {
	dir := t.TempDir()
	run(t, "dpkg-deb", "-x", built(t, runtime.GOARCH).deb, dir)
	checkLinks(t, dir+"/usr/share/doc/sheaf")
	if source := run(t, "env", "-C", dir, "find", "-name", "*.go", "-o", "-name", "*test*"); source != "" {
		t.Errorf("the package has source or tests:\n%s", source)
	}
}

// A clone is installed and then deleted. What remains must carry MQTT without the source or Go.
func TestMakeInstall(t *testing.T) {
	gate(t)
	needNamespaces(t)
	source, _ := filepath.Abs("..")
	clone, staged, work := t.TempDir(), t.TempDir(), t.TempDir()
	prefix := work + "/opt"
	run(t, "git", "clone", "-q", "file://"+source, clone)
	run(t, "make", "-C", clone, "install", "PREFIX="+prefix)
	checkLinks(t, prefix+"/share/doc/sheaf")
	contains(t, read(t, prefix+"/lib/systemd/system/sheaf.service"), "\nExecStart="+prefix+"/bin/sheaf up")

	// With the packages' prefix it installs the packages' files. It needs no Go once it has built.
	list := func(root string) string { return run(t, "env", "-C", root, "sh", "-c", "find usr -type f | sort") }
	run(t, "make", "-C", clone, "install", "DESTDIR="+staged, "PREFIX=/usr", "GO=false")
	if got, want := list(staged), list(built(t, runtime.GOARCH).root); got != want {
		t.Errorf("installed:\n%s\npackaged:\n%s", got, want)
	}
	run(t, "make", "-C", clone, "uninstall", "DESTDIR="+staged, "PREFIX=/usr")
	if left := list(staged); left != "" {
		t.Errorf("uninstall leaves:\n%s", left)
	}
	run(t, "rm", "-r", clone)

	write(t, work+"/mosquitto.conf", "listener 1883 127.0.0.1\nallow_anonymous true\nlog_dest none\n")
	broker := background(t, "unshare", "--net", "sh", "-ec", `cd "$0"; ip link set lo up; touch up; exec mosquitto -c mosquitto.conf`, work)
	await(t, "test", "-e", work+"/up")
	host := shell{"nsenter", "--net", "--target", broker, "env", "-i", "-C", work, "PATH=" + prefix + "/bin:/usr/bin", "sh", "-ec"}
	const gateway = "key = '%s.key'\ncontrol = '%[1]s.sock'\n%s\n[[peer]]\nname = 'other'\nfingerprint = %q\n%s\n"
	write(t, work+"/hub.toml", fmt.Sprintf(gateway, "hub", "listen = '127.0.0.1:4747'", host.run(t, "sheaf keygen site.key"),
		"allowed = ['10.99.0.1']\n[terminate]\nprefixes = ['10.2.0.10']\nmap = {'10.2.0.10:1883' = '127.0.0.1:1883'}"))
	write(t, work+"/site.toml", fmt.Sprintf(gateway, "site", "address = ['10.99.0.1']", host.run(t, "sheaf keygen hub.key"),
		"endpoint = '127.0.0.1:4747'\nallowed = ['10.2.0.10']\n[[forward]]\nfrom = 'tcp:127.0.0.1:11883'\nto = '10.2.0.10:1883'"))
	for _, end := range []string{"hub", "site"} {
		background(t, append(host, "exec sheaf up -c "+end+".toml")...)
	}
	host.await(t, "mosquitto_rr -p 11883 -t hello -e hello -m 'through the tunnel' -W 30 | grep 'through the tunnel'")
	host.run(t, "sheaf status -c site.toml --verbose | grep 'PUBLISH *hello'")
}
