package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/firewall"
)

func TestImageIsNotToldToInstallAProgram(t *testing.T) {
	const install, rule = "install the firewall's program", "iptables -I DOCKER-USER -o sheaf0 -s LAN -j ACCEPT"
	for _, hasShell := range []bool{false, true} {
		h := newFakeHost(t)
		if hasShell {
			h.set(t, "/bin/sh", "")
		}
		_, d := h.examine(t, nil)
		d.all = true
		d.host.hookedChains = func() (map[firewall.Hook][]string, error) {
			return map[firewall.Hook][]string{firewall.Input: {"INPUT"}, firewall.Forward: {"FORWARD"}}, nil
		}
		d.running = &engine.Status{Steering: []status.Steering{{Tunnel: true}}}
		rules := d.host.firewall().Read(t.Context())

		for _, c := range []struct {
			check   func()
			inImage string
		}{
			{func() { d.checkForwardChains(t.Context()) }, rule},
			{func() { d.checkSteering(t.Context()) }, rule},
			{func() { d.reportUnblocked(rules, firewall.Input, "open") }, "check the input chains on the host\n"},
		} {
			var out strings.Builder
			d.out = &out
			c.check()
			want, unwanted := c.inImage, install
			if hasShell {
				want, unwanted = unwanted, want
			}
			got := out.String()
			if !strings.HasPrefix(got, "warn") || !strings.Contains(got, want) || strings.Contains(got, unwanted) {
				t.Errorf("want a warning with %q and without %q:\n%s", want, unwanted, got)
			}
		}
	}
}
