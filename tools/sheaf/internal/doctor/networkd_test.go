package doctor

import (
	"os"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
)

func TestNetworkd(t *testing.T) {
	shipped, err := os.ReadFile("../../../../packaging/systemd/networkd.conf")
	if err != nil {
		t.Fatal(err)
	}
	const main, dropIn = "/etc/systemd/networkd.conf", "/usr/lib/systemd/networkd.conf.d/50-sheaf.conf"
	no, yes := string(shipped), "[Network]\n ManageForeignRoutes = On\r\n"
	full := no + strings.Repeat("#", maxNetworkdFile-len(no))
	type files map[string]string
	for name, tt := range map[string]struct {
		files          files
		fallback, want string
	}{
		"not in use":        {nil, "", ""},
		"no routes to keep": {files{main: ""}, "route", ""},
		"default":           {files{main: "[Network]\n#ManageForeignRoutes=no\n"}, "", "deletes"},
		"wrong section":     {files{main: "[DHCPv4]\nManageForeignRoutes=no\n"}, "", "deletes"},
		"packaged":          {files{main: yes, dropIn: no}, "", "keep"},
		"overridden":        {files{dropIn: no, main + ".d/90-site.conf": yes}, "", "90-site.conf"},
		"earlier drop-in":   {files{dropIn: no, main + ".d/10-site.conf": yes}, "", "keep"},
		"masked":            {files{dropIn: no, main + ".d/50-sheaf.conf": ""}, "", "deletes"},
		"largest file":      {files{main: full}, "", "keep"},
		"too large":         {files{main: full + "#"}, "", "cannot read"},
	} {
		h := newFakeHost(t)
		for path, text := range tt.files {
			h.set(t, networkdState, "")
			h.set(t, path, text)
		}
		var out strings.Builder
		d := &doctor{host: h.host, out: &out, cfg: &engine.Config{TUN: &config.TUN{Fallback: tt.fallback}}}
		d.checkNetworkd()
		if got := out.String(); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// Whatever precedes it, the last setting wins.
func FuzzManageForeignRoutes(f *testing.F) {
	f.Add("[Network]\nManageForeignRoutes=yes\n[")
	f.Fuzz(func(t *testing.T, text string) {
		if value, found := manageForeignRoutes(text + "\n[Network]\nManageForeignRoutes=no"); value || !found {
			t.Errorf("got %v, %v", value, found)
		}
	})
}
