//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/config"
)

var idleLength = flag.Duration("length", 2*time.Minute, "how long the cost of an idle tunnel is measured")

// An idle tunnel costs at most 0.25 MB a day, or 0.1 MB with the metered profile, extrapolated from its first
// ten minutes. The initiator stays reachable behind its NAT. The keepalive, the NAT timeouts and the duration
// are divided by five unless -length 10m is given.
func TestIdleTunnelCost(t *testing.T) {
	lab.ParallelUnlimited(t)
	length := *idleLength
	faster := max(10*time.Minute/length, 1)
	// Parallel tests can delay timers and cause QUIC retransmissions. TestIdleCost in tools/simulate checks the
	// limits without these allowances.
	late, repeated := time.Duration(0), 0.0
	if faster > 1 {
		late, repeated = 3*time.Second, 0.05
	}
	pairs := []*struct {
		profile  config.Profile
		nat      time.Duration
		most     float64
		lab      *lab.Lab
		gateways []*lab.Gateway
		remote   string
		began    time.Time
		before   uint64
	}{
		{profile: "default", most: 0.25},
		{profile: "default", most: 0.25, nat: 30 * time.Second},
		{profile: "metered", most: 0.1},
		{profile: "metered", most: 0.1, nat: 120 * time.Second},
	}
	bytes := func(l *lab.Lab) uint64 {
		sent, got := l.Clients().WANCounters()
		return sent.Bytes + got.Bytes
	}
	for _, p := range pairs {
		p.lab = lab.New(t, 2)
		for _, s := range p.lab.Sites {
			s.Router.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1")
		}
		p.lab.SilenceWAN()
		if p.nat > 0 {
			p.lab.Clients().EnableNAT(30*time.Second/faster+late, p.nat/faster+late)
		}
		keepalive := (&engine.Config{Profile: p.profile}).Times().Keepalive / faster
		p.gateways = p.lab.Tunnel(lab.TunnelOptions{Top: fmt.Sprintf("profile = %q\nkeepalive = %q", p.profile, keepalive)})
	}
	time.Sleep(5 * time.Second) // Let the connections finish their set-up.
	for _, p := range pairs {
		p.began, p.before, p.remote = time.Now(), bytes(p.lab), p.gateways[1].MustStatus().Peers[0].Remote
	}
	for _, p := range pairs {
		time.Sleep(length - time.Since(p.began))
		n := bytes(p.lab) - p.before
		day := float64(n) / 1e6 * 24 / (length * faster).Hours()
		t.Logf("%s, NAT of %v: %d bytes, %.3f MB a day", p.profile, p.nat, n, day)
		if day > p.most+repeated {
			t.Errorf("more than %v", p.most)
		}
		p.lab.Broker().LAN.Run("ping", "-c1", "-W5", p.lab.Clients().Host4.String())
		if remote := p.gateways[1].MustStatus().Peers[0].Remote; remote != p.remote {
			t.Errorf("the NAT forgot %s, which is %s now", p.remote, remote)
		}
		lab.WantNothingLost(t, p.gateways...)
	}
}

// An idle initiator announces its new address without waiting for traffic, with or without a TUN interface.
func TestIdleInitiatorRoams(t *testing.T) {
	lab.Parallel(t)
	for _, c := range []struct{ carrier, ports string }{
		{"quic", ""},
		{"quic", "address = \"10.99.0.1/32\"\n[[forward]]\nfrom = \"tcp:127.0.0.1:1883\"\nto = \"10.2.0.10:1883\"\n"},
		{"tls", ""},
	} {
		l := lab.New(t, 2)
		o := lab.TunnelOptions{Top: fmt.Sprintf("carrier = [%q]\nkeepalive = \"10m\"", c.carrier)}
		if c.ports != "" {
			o.Ports = map[*lab.Site]string{l.Clients(): c.ports}
		}
		gateways := l.Tunnel(o)
		time.Sleep(3 * time.Second)
		l.Clients().Router.IP("addr del 192.0.2.1/24 dev wan0", "addr add 192.0.2.101/24 dev wan0")
		begin := time.Now()
		lab.Eventually(t, lab.HangGuard, func() string {
			p := gateways[1].MustStatus().Peers[0]
			return lab.MissingUnless(p.Up && strings.HasPrefix(p.Remote, "192.0.2.101:"), c.carrier+": the peer is at "+p.Remote)
		})
		t.Logf("%s: known after %v", c.carrier, time.Since(begin).Round(10*time.Millisecond))
		if c.ports != "" { // The listener also notices when it loses its own address.
			time.Sleep(7 * time.Second)
			l.Broker().Router.IP("addr del 192.0.2.2/24 dev wan0", "addr add 192.0.2.102/24 dev wan0")
			lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(!gateways[1].MustStatus().Peers[0].Up, "still up") })
		}
	}
}
