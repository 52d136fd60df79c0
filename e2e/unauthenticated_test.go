//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/tunnel"
)

// An unauthenticated client holds idle TCP connections or starts 400 QUIC handshakes per second. 60 new peers
// on the same transport, with an RTT of 50 ms, still connect at the first attempt. They use addresses that
// the gateway has not seen, or share the attacker's.
func TestHandshakeFloods(t *testing.T) {
	const tries = 60
	const natShare = 16 + tries - 1 // An address gets one more handshake slot per additional peer.
	l := lab.New(t, 2)
	near, far := l.Broker(), l.Clients()
	keys, tables := addPeers(l, tries)
	noDevice := fmt.Sprintf("[terminate]\nprefixes = [%q]\n", near.Net4) // The LANs are outside the tunnel in this test.
	g := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{near: noDevice}, Tables: map[*lab.Site]string{near: tables}})[1]
	l.SetDirectRoutes(true)
	defer l.Relay(lab.Link{Delay: 25 * time.Millisecond})()
	to4, to6 := netip.AddrPortFrom(near.WAN4, 4747), netip.AddrPortFrom(near.WAN6, 4747)
	for _, c := range []struct {
		name string
		at   *lab.Site
		handshakeFlood
		most int // most is the limit for half-open connections.
	}{
		{"TCP, one address", near, handshakeFlood{To: to4, First: near.Host4, Sources: 1, Idle: 136}, 16},
		{"TCP, one IPv6 network", near, handshakeFlood{To: to6, First: near.Host6, Sources: 200, Idle: 136}, 16},
		{"TCP, many addresses", near, handshakeFlood{To: to4, First: near.Host4, Sources: 200, Idle: 1000}, 128},
		{"TCP, the peers' NAT", far, handshakeFlood{To: to4, First: far.Host4, Sources: 1, Idle: 136}, 16 + natShare},
		{"QUIC, one address", near, handshakeFlood{To: to4, First: near.Host4, Sources: 1}, 32 + 64},
		{"QUIC, one IPv6 network", near, handshakeFlood{To: to6, First: near.Host6, Sources: 200}, 32 + 64},
		{"QUIC, many addresses", near, handshakeFlood{To: to4, First: near.Host4, Sources: 200}, 32 + 256},
		{"QUIC, the peers' addresses spoofed", far, handshakeFlood{To: to4, First: far.Host4, Sources: tries, Spoofed: true}, 32},
		{"QUIC, the peers' NAT", far, handshakeFlood{To: to4, First: far.Host4, Sources: 1}, 32 + 64 + 4*natShare},
		{"garbled, many addresses", near, handshakeFlood{To: to4, First: near.Host4, Sources: 200, Garbled: true}, 32 + 256},
		{"garbled, the peers' NAT", far, handshakeFlood{To: to4, First: far.Host4, Sources: 1, Garbled: true}, 32 + 64 + 4*natShare},
	} {
		carrier := tunnel.QUIC
		if c.Idle > 0 {
			carrier = tunnel.TLS
		}
		calls := firstDials{Endpoint: to4.String(), Fingerprint: g.Fingerprint}
		for i, key := range keys {
			call := firstDial{key, far.Host(i), []tunnel.Carrier{carrier}}
			if c.at == far {
				call.From = lab.AddressAfter(c.First, i%c.Sources)
			}
			if c.Garbled { // The manual's guarantee for this attack requires both transports.
				call.Carriers = tunnel.DefaultCarriers
			}
			calls.Calls = append(calls.Calls, call)
		}
		t.Run(c.name, func(t *testing.T) {
			g.Start()
			defer g.Kill()
			lab.Eventually(t, lab.HangGuard, func() string {
				_, err := g.Status()
				return lab.MissingUnless(err == nil, fmt.Sprint(err))
			})
			before := g.Memory()
			flooder := c.at.LAN.StartRole("handshake-flood", c.handshakeFlood)
			var took []time.Duration
			far.LAN.StartRole("first-dials", calls).Wait(&took)
			slices.Sort(took)
			lab.ObserveTime(t, "slowest connect", took[tries-1], 0)
			if took[tries-1] >= lab.HangGuard {
				t.Errorf("a peer could not connect: %v", took)
			}
			var s engine.Status
			lab.Eventually(t, lab.HangGuard, func() string {
				s = g.MustStatus()
				n := s.Calls[carrier.String()]
				return lab.MissingUnless(n.Retries+n.Evicted >= floodRate, fmt.Sprintf("the limits were not reached: %+v", n))
			})
			grown, lines := (g.Memory()-before)>>20, strings.Count(g.Log.String(), "incoming connection refused")
			g.Terminate()
			var rate float64
			flooder.Finish(&rate)
			n := s.Calls[carrier.String()]
			t.Logf("%.0f calls a second: %d MiB more, %d lines, %+v", rate, grown, lines, n)
			if grown > 64 || lines > 3 {
				t.Errorf("%d MiB more, %d lines in the log", grown, lines)
			}
			const peers = 8 // Allow for attempts that peers have abandoned and the gateway has not yet expired.
			if n.HalfOpen > c.most+peers {
				t.Errorf("too many half-open connections: %+v", n)
			}
		})
	}
}

// addPeers creates key files and configuration tables for n initiating peers.
func addPeers(l *lab.Lab, n int) (keys []string, tables string) {
	for i := range n {
		path := filepath.Join(l.Dir, fmt.Sprintf("peer%d.key", i))
		key, err := tunnel.GenerateKey()
		if err == nil {
			err = key.Save(path)
		}
		if err != nil {
			l.T.Fatal(err)
		}
		keys = append(keys, path)
		tables += fmt.Sprintf("[[peer]]\nname = \"peer%d\"\nfingerprint = %q\nallowed = [\"10.200.%[1]d.0/24\"]\n", i, key.Fingerprint())
	}
	return keys, tables
}
