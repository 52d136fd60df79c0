package e2e

import (
	"os"
	"strings"
	"testing"
)

// When a gateway exits, only its unreachable routes remain on the host. sheaf down removes those.
func TestNothingLeftBehind(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	gateways := l.configure(tunnelOptions{offload: true})
	g := gateways[0]
	host := func(refused bool) string {
		var b strings.Builder
		for _, args := range []string{"-br link", "-br addr", "route show table all", "-6 route show table all", "rule", "-6 rule"} {
			for line := range strings.Lines(g.site.gw.run("ip", strings.Fields(args)...)) {
				if refused || !strings.HasPrefix(line, "unreachable ") || !strings.Contains(line, " proto 115 ") {
					b.WriteString(line)
				}
			}
		}
		return b.String()
	}
	before := host(true)
	gateways[1].start()
	for _, how := range []string{"kill -9", "SIGTERM"} {
		g.start()
		l.waitUp(gateways...)
		if host(false) == before {
			t.Fatal("the gateway made nothing")
		}
		if how == "SIGTERM" {
			g.terminate()
			if _, err := os.Stat(g.control); err == nil {
				t.Error("the control socket is still there")
			}
		} else {
			g.kill()
		}
		eventually(t, hangGuard, func() string {
			return missingUnless(host(false) == before, "left behind after "+how+":\nbefore\n"+before+"\nafter\n"+host(false))
		})
	}
	if host(true) == before {
		t.Error("nothing refuses packets")
	}
	g.site.gw.run(sheaf(t), "down", "-c", g.config)
	if after := host(true); after != before {
		t.Errorf("left behind after sheaf down:\nbefore\n%s\nafter\n%s", before, after)
	}
}
