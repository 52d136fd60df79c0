//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// behindRouters puts two routers between the site's gateway and its LAN, joined by a link with the given
// MTU. Their addresses are in no peer's allowed list:
//
//	gwB 172.16.2.1 -- .2 r1 172.17.2.1 -- mtu -- .2 r2 172.18.2.1 -- .2 broker
func behindRouters(s *lab.Site, mtu int) {
	l := s.Router.Lab
	l.T.Helper()
	r1, r2 := l.AddNode("r1"), l.AddNode("r2")
	i := s.Number
	s.LAN.IP("link del eth0")
	cable := func(a *lab.Node, aName string, b *lab.Node, bName string, net, mtu int) {
		a.IP(fmt.Sprintf("link add %s mtu %d type veth peer name %s mtu %d netns %s", aName, mtu, bName, mtu, b.Namespace))
		for j, n := range []*lab.Node{a, b} {
			name := []string{aName, bName}[j]
			n.DisableOffloads(name)
			n.IP(fmt.Sprintf("link set %s up", name),
				fmt.Sprintf("addr add 172.%d.%d.%d/30 dev %s", net, i, j+1, name),
				fmt.Sprintf("addr add fd00:%d:%d::%d/64 dev %s nodad", net, i, j+1, name))
		}
	}
	cable(s.Router, "lan0", r1, "up0", 16, 1500)
	cable(r1, "down0", r2, "up0", 17, mtu)
	cable(r2, "down0", s.LAN, "eth0", 18, 1500)
	for _, r := range []*lab.Node{r1, r2} {
		r.Sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0")
	}
	s.Router.IP(fmt.Sprintf("route add %s via 172.16.%d.2", s.Net4, i), fmt.Sprintf("route add %s via fd00:16:%d::2", s.Net6, i))
	r1.IP(fmt.Sprintf("route add %s via 172.17.%d.2", s.Net4, i), fmt.Sprintf("route add %s via fd00:17:%d::2", s.Net6, i),
		fmt.Sprintf("route add default via 172.16.%d.1", i), fmt.Sprintf("route add default via fd00:16:%d::1", i))
	r2.IP(fmt.Sprintf("route add %s via 172.18.%d.2", s.Net4, i), fmt.Sprintf("route add %s via fd00:18:%d::2", s.Net6, i),
		fmt.Sprintf("route add default via 172.17.%d.1", i), fmt.Sprintf("route add default via fd00:17:%d::1", i))
	s.LAN.IP(fmt.Sprintf("addr add %s/32 dev eth0", s.Host4), fmt.Sprintf("addr add %s/128 dev eth0 nodad", s.Host6),
		fmt.Sprintf("route add default via 172.18.%d.1 src %s", i, s.Host4), fmt.Sprintf("route add default via fd00:18:%d::1 src %s", i, s.Host6))
}

// ICMP errors from routers behind a gateway cross the tunnel, although their addresses are in no allowed
// list. Path MTU discovery and traceroute therefore work.
func TestICMPFromRemoteRouters(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	a, b := l.Clients(), l.Broker()
	behindRouters(b, 1300)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Subnets: true})
	a.LAN.Ping(true, b.Host4.String())
	a.LAN.Ping(true, b.Host6.String())
	if out := a.LAN.Ping(false, "-M", "do", "-s", "1400", b.Host4.String()); !strings.Contains(out, "mtu = 1300") && !strings.Contains(out, "mtu=1300") {
		t.Errorf("IPv4:\n%s", out)
	}
	if out := a.LAN.Ping(false, "-M", "do", "-s", "1400", b.Host6.String()); !strings.Contains(out, "mtu = 1300") && !strings.Contains(out, "mtu=1300") {
		t.Errorf("IPv6:\n%s", out)
	}
	// Flush the cached path MTUs, so that TCP must discover them itself.
	for _, n := range []*lab.Node{a.LAN, b.LAN} {
		n.IP("route flush cache")
		n.Run("ip", "-6", "route", "flush", "cache")
	}
	begin := time.Now()
	l.Iperf(a, b, "-n", "1M", "-b", "20M")
	l.Iperf(a, b, "-n", "1M", "-b", "20M", "-R")
	t.Logf("1 MB each way after %v", time.Since(begin).Round(time.Millisecond))

	wantHops := func(to netip.Addr, want ...string) {
		t.Helper()
		out := a.LAN.Run("traceroute", "-n", "-q", "1", "-N", "1", "-w", "20,0,0", "-m", "8", to.String())
		var hops []string
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) > 1 && f[0] != "traceroute" {
				hops = append(hops, f[1])
			}
		}
		if !slices.Equal(hops, want) {
			t.Errorf("hops %v, want %v\n%s", hops, want, out)
		}
	}
	wantHops(b.Host4, "172.16.1.1", b.Tunnel4.String(), "172.16.2.2", "172.17.2.2", b.Host4.String())
	wantHops(b.Host6, "fd00:16:1::1", b.Tunnel6.String(), "fd00:16:2::2", "fd00:17:2::2", b.Host6.String())
	for _, g := range gateways {
		if got := g.MustStatus().Peers[0].Refused; got != 0 {
			t.Errorf("%s: %d packets refused", g.Name, got)
		}
	}
}

// dials configures the refused role, which connects to an unreachable server from many addresses at once.
type dials struct {
	To    netip.AddrPort
	First netip.Addr
	Count int
}

// refusals counts the clients that got an unreachable error (Unreachable), and those that got it before the first
// SYN retransmission at one second (AtOnce).
type refusals struct {
	Unreachable, AtOnce int
	Last                time.Duration
}

func dialRefused(a dials) (*refusals, error) {
	var mu sync.Mutex
	var r refusals
	lab.SignalReady()
	return &r, lab.InParallel(a.Count, func(i int) error {
		d := lab.DialerFrom(lab.AddressAfter(a.First, i))
		begin := time.Now()
		c, err := d.Dial("tcp", a.To.String())
		took := time.Since(begin)
		if err == nil {
			c.Close()
			return fmt.Errorf("dial %d: connected", i)
		}
		mu.Lock()
		defer mu.Unlock()
		if errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH) {
			r.Unreachable++
			if took < time.Second {
				r.AtOnce++
			}
			r.Last = max(r.Last, took)
		}
		return nil
	})
}

// When the peer is down, all of 1,000 connecting clients get an ICMP unreachable error instead of a timeout.
func TestUnreachableReachesAllClients(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	a, b := l.Clients(), l.Broker()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	gateways[1].Terminate()
	a.LAN.AwaitUnreachable(b.Host4)
	const clients = 1000
	var r refusals
	a.LAN.StartRole("refused", dials{l.BrokerAddress(), a.Host(1), clients}).Wait(&r)
	t.Logf("of %d clients %d were told, %d of their first SYN, the last after %v", clients, r.Unreachable, r.AtOnce, r.Last.Round(time.Millisecond))
	if r.Unreachable < clients || r.AtOnce < clients*9/10 {
		t.Error("some waited")
	}
}
