package packaging

import (
	"os"
	"regexp"
	"testing"
)

// The drop-in must have only a device section of its own, because any other key would replace the owner's.
func TestNetworkManagerIgnoresOnlyTheGatewaysInterfaces(t *testing.T) {
	dir := t.TempDir()
	run(t, "env", "-C", "..", "packaging/stage.sh", dir, "/usr")

	text := read(t, dir+"/usr/lib/NetworkManager/conf.d/50-sheaf.conf")
	got := regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(text+"\n", "")
	if want := "[device-sheaf]\nmatch-device=interface-name:sheaf*\nmanaged=0\n"; got != want {
		t.Errorf("the drop-in's settings are %q, want %q", got, want)
	}
}

func TestNetworkManagerFindsTheDropInOfALocalInstallation(t *testing.T) {
	const folder, name = "/etc/NetworkManager/conf.d", "/50-sheaf.conf"
	const installed = "/usr/local/lib/NetworkManager/conf.d" + name
	dir := t.TempDir()
	stage := func(prefix string) { run(t, "env", "-C", "..", "packaging/stage.sh", dir, prefix) }
	uninstall := func() { run(t, "./install.sh", "uninstall", dir, "/usr/local") }
	wantFiles := func(when, want string) {
		t.Helper()
		if got := run(t, "find", dir+folder, dir+"/usr/local", "-path", "*/NetworkManager/conf.d/*", "-printf", "%y"); got != want {
			t.Errorf("%s, the types of the drop-ins in /etc and /usr/local are %q, want %q", when, got, want)
		}
	}

	stage("/usr/local")
	if _, err := os.Stat(dir + "/etc"); err == nil {
		t.Error("a host without NetworkManager has got a file in /etc, want none")
	}

	run(t, "mkdir", "-p", dir+folder)
	stage("/usr")
	wantFiles("with the packages' prefix", "f")

	stage("/usr/local")
	stage("/usr/local")
	if got, err := os.Readlink(dir + folder + name); got != installed {
		t.Errorf("the link leads to %q (%v), want %q", got, err, installed)
	}
	uninstall()
	wantFiles("after the removal", "")

	write(t, dir+folder+name, "the owner's")
	stage("/usr/local")
	uninstall()
	contains(t, read(t, dir+folder+name), "the owner's")
}
