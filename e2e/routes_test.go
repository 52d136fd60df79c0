//go:build linux

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// The gateway restores its TUN interface's link state, addresses and routes if another program changes them.
// It logs each repair, and traffic resumes.
func TestTUNIsRepaired(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	a, b := l.Clients(), l.Broker()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	g := gateways[0]
	for _, damage := range []string{
		"link set sheaf0 down", "link set sheaf0 down\nlink set sheaf0 up", "route flush dev sheaf0", "addr flush dev sheaf0",
		"route flush proto static\nroute flush proto 115",
	} {
		a.Router.IP(strings.Split(damage, "\n")...)
		if damage == "route flush dev sheaf0" {
			a.Router.Run("ip", "-6", "route", "flush", "dev", "sheaf0")
		}
		begin := time.Now()
		for _, host := range []string{b.Host4.String(), b.Host6.String()} {
			lab.Eventually(t, lab.HangGuard, func() string {
				out, err := a.LAN.Try("ping", "-c", "1", "-W", "1", "-i", "0.1", host)
				return lab.MissingUnless(err == nil, damage+": ping "+out)
			})
		}
		t.Logf("%s: traffic again after %v", strings.ReplaceAll(damage, "\n", "; "), time.Since(begin).Round(time.Millisecond))
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(len(g.MustStatus().Faults) == 0, fmt.Sprintf("%s: faults %q", damage, g.MustStatus().Faults))
		})
	}
	if n := strings.Count(g.Log.String(), `level=WARN msg="restored network settings`); n < 5 {
		t.Errorf("the log tells of %d repairs", n)
	}

	// The gateway reports another program's conflicting route, but does not remove it.
	half := lab.Halves(b.Net4)[1].String()
	doctor := func() string {
		out, _ := a.Router.Try(lab.Sheaf(t), "doctor", "-c", g.Config)
		return out
	}
	list := func() string { return a.Router.Run(lab.Sheaf(t), "route", "list", "--control", g.Control) }
	if out := doctor(); strings.Contains(out, "FAIL") {
		t.Errorf("doctor:\n%s", out)
	}
	a.Router.IP("route add " + half + " dev wan0")
	for what, out := range map[string]string{"doctor": doctor(), "route list": list(), "status": a.Router.Run(lab.Sheaf(t), "status", "--control", g.Control)} {
		if !strings.Contains(out, "interface wan0 has the more specific route "+half) {
			t.Errorf("%s says nothing of it:\n%s", what, out)
		}
	}
	a.Router.IP("route del " + half + " dev wan0")
	if out := list(); strings.Contains(out, "but") {
		t.Errorf("route list:\n%s", out)
	}

	// If its TUN interface is deleted, the gateway exits instead of recreating it.
	a.Router.IP("link del sheaf0")
	lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(!g.Running(), "the gateway runs on") })
	if g.Err == nil || !strings.Contains(g.Log.String(), "removed by another program") {
		t.Errorf("it ended with %v:\n%s", g.Err, g.Log.String())
	}
}

// While the gateway is down, its traffic leaves unencrypted only if the fallback setting allows that.
func TestFallback(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, fallback := range []string{"refuse", "route"} {
		t.Run(fallback, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			a, b := l.Clients(), l.Broker()
			// Add a default route, on whose interface the test counts leaked packets.
			a.Router.IP("link add clear type veth peer name from-clear netns "+l.WAN.Namespace,
				"link set clear arp off", "link set clear addrgenmode none") // Suppress ARP and neighbour discovery.
			l.WAN.IP("link set from-clear addrgenmode none up")
			a.Router.IP("link set clear up", "route add default dev clear")
			a.Router.Run("ip", "-6", "route", "add", "default", "dev", "clear")
			seen := lab.Launch(t, "tcpdump on clear", a.Router.Command("tcpdump", "-i", "clear", "-n", "-l", "--immediate-mode", "icmp or icmp6"))
			seen.AwaitOutput("listening on")
			left := func() int { return strings.Count(seen.Log.String(), "echo request") }
			gateways := l.Configure(lab.TunnelOptions{Offload: true, Fallback: fallback})
			g := gateways[0]
			refused := a.Router.Run(lab.Sheaf(t), "up", "--refuse", "-c", g.Config) // as at boot
			if want := map[string]string{"refuse": "4 subnets", "route": "0 subnets"}[fallback]; !strings.Contains(refused, "for "+want) {
				t.Errorf("the output is %q, want it to say that it is for %s", refused, want)
			}
			a.LAN.Ping(false, b.Host4.String())
			gateways[1].Start()
			for _, how := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
				g.Start()
				l.WaitUp(gateways...)
				a.LAN.Ping(true, b.Host4.String())
				a.LAN.Ping(true, b.Host6.String())
				g.Stop(how)
				for _, host := range []string{b.Host4.String(), b.Host6.String()} {
					out := a.LAN.Ping(false, host)
					if said := strings.Contains(strings.ToLower(out), "unreachable"); said != (fallback == "refuse") {
						t.Errorf("%v: ping %s:\n%s", how, host, out)
					}
				}
			}
			a.LAN.Ping(false, "203.0.113.1") // Other traffic still takes the default route.
			want := map[string]int{"refuse": 3, "route": 3 + 3 + 2*2*3}[fallback]
			lab.Eventually(t, lab.HangGuard, func() string {
				return lab.MissingUnless(left() >= want, fmt.Sprintf("tcpdump saw %d packets, not %d", left(), want))
			})
			if got := left(); got != want {
				t.Errorf("%d packets left by the default route, not %d", got, want)
			}

			down := func() string { return a.Router.Run(lab.Sheaf(t), "down", "-c", g.Config) }
			switch out := down(); {
			case fallback == "route" && out != "no routes to remove\n":
				t.Errorf("down prints %q, want no routes to remove", out)
			case fallback == "refuse" && strings.Count(out, "removed the unreachable route") != 4:
				t.Errorf("down prints %q, want 4 unreachable routes removed", out)
			}
			if out := down(); out != "no routes to remove\n" {
				t.Errorf("the second down prints %q, want no routes to remove", out)
			}
			if fallback == "route" {
				return
			}
			// A prefix that is removed while the gateway is stopped stays refused, also after a reboot.
			g.Start()
			l.WaitUp(gateways...)
			if out, err := a.Router.Try(lab.Sheaf(t), "down", "-c", g.Config); err == nil || !strings.Contains(out, "a gateway is running") {
				t.Errorf("down: %v\n%s", err, out)
			}
			g.Kill()
			text, err := os.ReadFile(g.Config)
			if err != nil {
				t.Fatal(err)
			}
			other := strings.Replace(string(text), fmt.Sprintf("%q, ", b.Net4.String()), "", 1)
			if err := os.WriteFile(g.Config, []byte(other), 0o600); err != nil || other == string(text) {
				t.Fatal(err)
			}
			wantRefused := func(when string, want bool) {
				t.Helper()
				if out := a.Router.Run("ip", "route", "show", "proto", "115"); strings.Contains(out, b.Net4.String()) != want || !strings.Contains(out, b.Tunnel4.String()) {
					t.Errorf("fallback routes %s:\n%s", when, out)
				}
			}
			a.Router.IP("route flush proto 115")
			a.Router.Run(lab.Sheaf(t), "up", "--refuse", "-c", g.Config)
			wantRefused("at boot", true)
			a.Router.IP("route flush proto 115")
			g.Start()
			l.WaitUp(gateways...)
			wantRefused("after the start", true)

			route := func(args ...string) string {
				return a.Router.Run(lab.Sheaf(t), append([]string{"route", "-c", g.Config}, args...)...)
			}
			route("release", b.Net4.String())
			wantRefused("after the release", false)
			route("add", b.Net4.String(), g.MustStatus().Peers[0].Name)
			route("del", b.Net4.String())
			wantRefused("after route del", true)
			if out := route("refused"); !strings.Contains(out, b.Net4.String()+"  removed from ") {
				t.Errorf("route refused:\n%s", out)
			}
			a.LAN.Ping(false, b.Host4.String())
			if left() != want {
				t.Errorf("%d packets for the removed subnet left by the default route", left()-want)
			}
		})
	}
}
