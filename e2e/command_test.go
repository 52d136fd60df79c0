//go:build linux

package e2e

import (
	"encoding/json"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
)

// TestCommands runs the administrative subcommands against a running gateway.
func TestCommands(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	a, b := l.Clients(), l.Broker()
	l.Broker().StartMosquitto()
	a.LAN.Run("mosquitto_pub", "-h", b.Host4.String(), "-t", "plant/state", "-m", "running")
	ga, gb := gateways[0], gateways[1]
	do := func(g *lab.Gateway, args ...string) string {
		t.Helper()
		out, err := g.Sheaf(append(args, "--control", g.Control)...)
		if err != nil {
			t.Errorf("sheaf %v: %v\n%s", args, err, out)
		}
		return out
	}

	t.Run("status", func(t *testing.T) {
		var s engine.Status
		if out := do(ga, "status", "--json"); json.Unmarshal([]byte(out), &s) != nil || len(s.Peers) != 1 || !s.Peers[0].Up ||
			s.Device != "sheaf0" || s.Peers[0].Sent.Bytes <= s.Peers[0].Sent.BytesFrames {
			t.Errorf("status --json: %s", out)
		}
		out := do(ga, "status", "--verbose")
		for _, want := range []string{"gw2", "plant/state", "quic"} {
			if !strings.Contains(out, want) {
				t.Errorf("status does not tell of %s:\n%s", want, out)
			}
		}
	})

	// A subnet that the configuration does not have, behind the broker's gateway.
	t.Run("route", func(t *testing.T) {
		extra := netip.MustParseAddr("10.2.50.10")
		b.LAN.IP("addr add " + extra.String() + "/32 dev eth0")
		b.Router.IP("route add 10.2.50.0/24 via 172.16.2.2")
		a.LAN.Ping(false, "-c", "1", extra.String())
		do(ga, "route", "add", "10.2.50.0/24", "gw2")
		a.LAN.Ping(true, extra.String())
		if out := do(ga, "route", "list"); !strings.Contains(out, "10.2.50.0/24") {
			t.Errorf("route list:\n%s", out)
		}
		do(ga, "route", "del", "10.2.50.0/24")
		a.LAN.Ping(false, "-c", "1", extra.String())
	})

	t.Run("reload", func(t *testing.T) {
		text, err := os.ReadFile(ga.Config)
		if err != nil {
			t.Fatal(err)
		}
		more := strings.Replace(string(text), `"10.2.0.0/24"`, `"10.2.0.0/24", "10.2.50.0/24"`, 1)
		for _, step := range []struct {
			text string
			want bool
		}{{more, true}, {string(text), false}} {
			if err := os.WriteFile(ga.Config, []byte(step.text), 0o600); err != nil {
				t.Fatal(err)
			}
			_ = ga.Cmd.Process.Signal(syscall.SIGHUP)
			lab.Eventually(t, lab.HangGuard, func() string {
				out := a.Router.Run("ip", "route", "show", "dev", "sheaf0")
				return lab.MissingUnless(strings.Contains(out, "10.2.50.0/24") == step.want, "the routes are\n"+out)
			})
			a.LAN.Ping(step.want, "-c", "1", "10.2.50.10")
		}
		for _, lane := range ga.MustStatus().Peers[0].Lanes {
			if lane.Epochs != 1 {
				t.Errorf("reload ended an epoch: %+v", lane)
			}
		}
	})

	t.Run("doctor", func(t *testing.T) {
		for _, g := range []*lab.Gateway{ga, gb} {
			if out, err := g.Sheaf("doctor", "-c", g.Config); err != nil {
				t.Errorf("doctor on a gateway that works: %v\n%s", err, out)
			}
		}
		a.Router.Sysctl("net.ipv4.ip_forward=0")
		if out, err := ga.Sheaf("doctor", "-c", ga.Config); err == nil && !strings.Contains(out, "warn") {
			t.Errorf("doctor does not see that forwarding is off:\n%s", out)
		}
		a.Router.Sysctl("net.ipv4.ip_forward=1")
	})
}

// TestCommandsOnSlowestLink checks that the timeouts of doctor and ping suit a link of 4.8 kbit/s
// with a 10 s round trip, and that the commands report the measured round trip.
func TestCommandsOnSlowestLink(t *testing.T) {
	// The emulated delay is a lower bound, so every round trip has five or more digits.
	const roundTrip = `\d{5,}\.\d ms`
	prepare := func(t *testing.T) *lab.Gateway {
		lab.Parallel(t)
		l := lab.New(t, 2)
		l.PointToPoint(false)
		l.Broker().StartMosquitto()
		gateways := l.Configure(lab.TunnelOptions{Offload: true})
		gateways[1].Start()
		gateways[1].AwaitControlSocket()
		l.CountingRelay(lab.Link{Delay: 5 * time.Second, Rate: 4800, Backlog: 30 * time.Second})
		return gateways[0]
	}
	expect := func(t *testing.T, g *lab.Gateway, pattern string, args ...string) {
		t.Helper()
		if out, err := g.Site.Router.Try(lab.Sheaf(t), args...); err != nil || !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("sheaf %q: %v, want %s in:\n%s", args, err, pattern, out)
		}
	}
	t.Run("gateway stopped", func(t *testing.T) {
		g := prepare(t)
		expect(t, g, "gw2 answers over .* round trip "+roundTrip+", loss", "doctor", "-c", g.Config)
	})
	t.Run("gateway running", func(t *testing.T) {
		g := prepare(t)
		g.Start()
		g.AwaitControlSocket()
		lab.Eventually(t, 5*time.Minute, func() string {
			return lab.MissingUnless(g.MustStatus().Peers[0].Up, "the peer is not up")
		})
		expect(t, g, "messages lane "+roundTrip, "ping", "gw2", "-c1", "--control", g.Control)
		expect(t, g, "round trip "+roundTrip+", loss", "status", "--control", g.Control)
		expect(t, g, "gw2 is up .* round trip "+roundTrip+", loss", "doctor", "-c", g.Config)
	})
}
