//go:build linux

package e2e

import (
	"os"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// When a gateway exits, only its unreachable routes and the rules that pin them remain on the host. sheaf down removes those.
func TestNothingLeftBehind(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Configure(lab.TunnelOptions{Offload: true})
	g := gateways[0]
	host := func(refused bool) string {
		var b strings.Builder
		for _, args := range []string{"-br link", "-br addr", "route show table all", "-6 route show table all", "rule", "-6 rule"} {
			for line := range strings.Lines(g.Site.Router.Run("ip", strings.Fields(args)...)) {
				isPin := strings.Contains(line, " lookup main suppress_prefixlength ") // It leads to an unreachable route.
				refuses := (isPin || strings.HasPrefix(line, "unreachable ")) && strings.Contains(line, " proto 115")
				if refused || !refuses {
					b.WriteString(line)
				}
			}
		}
		return b.String()
	}
	before := host(true)
	gateways[1].Start()
	for _, how := range []string{"kill -9", "SIGTERM"} {
		g.Start()
		l.WaitUp(gateways...)
		if host(false) == before {
			t.Fatal("the gateway made nothing")
		}
		if how == "SIGTERM" {
			g.Terminate()
			if _, err := os.Stat(g.Control); err == nil {
				t.Error("the control socket is still there")
			}
		} else {
			g.Kill()
		}
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(host(false) == before, "left behind after "+how+":\nbefore\n"+before+"\nafter\n"+host(false))
		})
	}
	if host(true) == before {
		t.Error("nothing refuses packets")
	}
	g.Site.Router.Run(lab.Sheaf(t), "down", "-c", g.Config)
	if after := host(true); after != before {
		t.Errorf("left behind after sheaf down:\nbefore\n%s\nafter\n%s", before, after)
	}
}
