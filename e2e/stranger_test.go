package e2e

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/tunnel"
)

// An unauthenticated client holds idle TCP connections or starts 400 QUIC handshakes per second. 60 new peers
// on the same transport, with an RTT of 50 ms, still connect at the first attempt. They use addresses that
// the gateway has not seen, or share the attacker's.
func TestHandshakeFloods(t *testing.T) {
	const tries = 60
	const natShare = 16 + tries - 1 // An address gets one more handshake slot per additional peer.
	l := newLab(t, 2)
	near, far := l.broker(), l.clients()
	keys, tables := l.morePeers(tries)
	noDevice := fmt.Sprintf("[terminate]\nprefixes = [%q]\n", near.net4) // The LANs are outside the tunnel in this test.
	g := l.configure(tunnelOptions{ports: map[*site]string{near: noDevice}, tables: map[*site]string{near: tables}})[1]
	l.plainRoutes(true)
	defer l.relay(wire{Delay: 25 * time.Millisecond})()
	to4, to6 := netip.AddrPortFrom(near.wan4, 4747), netip.AddrPortFrom(near.wan6, 4747)
	for _, c := range []struct {
		name string
		at   *site
		siege
		most int // most is the limit for half-open connections.
	}{
		{"TCP, one address", near, siege{To: to4, First: near.host4, Sources: 1, Idle: 136}, 16},
		{"TCP, one IPv6 network", near, siege{To: to6, First: near.host6, Sources: 200, Idle: 136}, 16},
		{"TCP, many addresses", near, siege{To: to4, First: near.host4, Sources: 200, Idle: 1000}, 128},
		{"TCP, the peers' NAT", far, siege{To: to4, First: far.host4, Sources: 1, Idle: 136}, 16 + natShare},
		{"QUIC, one address", near, siege{To: to4, First: near.host4, Sources: 1}, 32 + 64},
		{"QUIC, one IPv6 network", near, siege{To: to6, First: near.host6, Sources: 200}, 32 + 64},
		{"QUIC, many addresses", near, siege{To: to4, First: near.host4, Sources: 200}, 32 + 256},
		{"QUIC, the peers' addresses spoofed", far, siege{To: to4, First: far.host4, Sources: tries, Spoofed: true}, 32},
		{"QUIC, the peers' NAT", far, siege{To: to4, First: far.host4, Sources: 1}, 32 + 64 + 4*natShare},
		{"garbled, many addresses", near, siege{To: to4, First: near.host4, Sources: 200, Garbled: true}, 32 + 256},
		{"garbled, the peers' NAT", far, siege{To: to4, First: far.host4, Sources: 1, Garbled: true}, 32 + 64 + 4*natShare},
	} {
		carrier := tunnel.QUIC
		if c.Idle > 0 {
			carrier = tunnel.TLS
		}
		calls := firstCalls{Endpoint: to4.String(), Fingerprint: g.fingerprint}
		for i, key := range keys {
			call := firstCall{key, addressAfter(far.host4, i), []tunnel.Carrier{carrier}}
			if c.at == far {
				call.From = addressAfter(c.First, i%c.Sources)
			}
			if c.Garbled { // The manual's guarantee for this attack requires both transports.
				call.Carriers = tunnel.DefaultCarriers
			}
			calls.Calls = append(calls.Calls, call)
		}
		t.Run(c.name, func(t *testing.T) {
			g.start()
			defer g.kill()
			eventually(t, hangGuard, func() string {
				_, err := g.status()
				return missingUnless(err == nil, fmt.Sprint(err))
			})
			before := g.memory()
			stranger := c.at.lan.help("besiege", c.siege)
			var took []time.Duration
			far.lan.help("call-first", calls).wait(&took)
			slices.Sort(took)
			observeTime(t, "slowest connect", took[tries-1], 0)
			if took[tries-1] >= hangGuard {
				t.Errorf("a peer could not connect: %v", took)
			}
			var s engine.Status
			eventually(t, hangGuard, func() string {
				s = g.mustStatus()
				n := s.Calls[carrier.String()]
				return missingUnless(n.Retries+n.Evicted >= siegeRate, fmt.Sprintf("the limits were not reached: %+v", n))
			})
			grown, lines := (g.memory()-before)>>20, strings.Count(g.log.String(), "incoming connection refused")
			g.terminate()
			var rate float64
			stranger.finish(&rate)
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

// morePeers creates key files and configuration tables for n initiating peers.
func (l *lab) morePeers(n int) (keys []string, tables string) {
	for i := range n {
		path := filepath.Join(l.dir, fmt.Sprintf("peer%d.key", i))
		key, err := tunnel.GenerateKey()
		if err == nil {
			err = key.Save(path)
		}
		if err != nil {
			l.t.Fatal(err)
		}
		keys = append(keys, path)
		tables += fmt.Sprintf("[[peer]]\nname = \"peer%d\"\nfingerprint = %q\nallowed = [\"10.200.%[1]d.0/24\"]\n", i, key.Fingerprint())
	}
	return keys, tables
}
