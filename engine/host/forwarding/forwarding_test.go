package forwarding

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestSavedLinesAreApplied(t *testing.T) {
	lan, tunnel, uplink := IPv4.Setting("lan.7"), IPv6.Setting("sheaf0"), IPv4.Setting("wan")
	both := lan + "=1\n " + tunnel + " = 1\r\n"
	for name, c := range map[string]struct {
		file, text string
		want       []string
	}{
		"saved":               {File, both, []string{lan, tunnel}},
		"until a reboot":      {RuntimeFile, both, []string{lan, tunnel}},
		"an absent interface": {File, IPv4.Setting("usb0") + "=1\n" + both, []string{lan, tunnel}},
		"other lines":         {File, both + IPv4.Global + "=1\n" + IPv4.Setting("all") + "=1\n#" + uplink + "=1", []string{lan, tunnel}},
		"turned off later":    {File, both + lan + "=0", []string{tunnel}},
		"another gateway":     {File, lan + "=1\n" + IPv4.Setting("sheaf1") + "=1", nil},
		"at the limit":        {File, both + strings.Repeat("#", MaxFileSize-len(both)), []string{lan, tunnel}},
		"past the limit":      {File, both + strings.Repeat("#", MaxFileSize-len(both)+1), nil},
	} {
		root := t.TempDir()
		write := func(path, text string) {
			path = filepath.Join(root, path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		settings := []string{lan, tunnel, uplink, IPv4.Global, IPv4.Setting("all")}
		for _, s := range settings {
			write("proc/sys/"+s, "0\n")
		}
		write(c.file, c.text)

		faults := NewKeeper(KeeperConfig{Root: root, Tunnel: "sheaf0"}).Faults()
		got := slices.DeleteFunc(settings, func(s string) bool { return valueAt(filepath.Join(root, "proc/sys", s)) == "0" })
		if faults != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: turned on %q with the faults %q, want %q", name, got, faults, c.want)
		}
		if got, want := IPv6.IsOn(root, "sheaf0"), len(c.want) > 0; got != want || IsAnyOn(root) != want {
			t.Errorf("%s: the tunnel forwards: %v, and any interface: %v, want %v", name, got, IsAnyOn(root), want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("net/ipv4/conf/lan/forwarding=1\nnet/ipv4/conf/../forwarding=1\nnet/ipv6/conf/a/b/force_forwarding=1")
	f.Fuzz(func(t *testing.T, text string) {
		var l lines
		l.parse(text)
		for _, s := range slices.Concat(l.on, l.off) {
			if filepath.Clean(s) != s || strings.Count(s, "/") != 4 {
				t.Errorf("%q is no setting of one interface", s)
			}
		}
	})
}
