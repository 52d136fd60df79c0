package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/internal/admission"
)

func TestRestartGivesNewLane(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		a, b := p.lanes(t, ClassMessages)
		say(t, a, b, "x")

		p.b.Close()
		wantReset(t, a)
		p.b = newTunnel(t, p.cfgB) // on the same port
		p.toA = p.b.Peer("a")
		a, b = talk(t, p.toB, p.toA, ClassMessages)
		say(t, b, a, "the listening end is back")

		p.a.Close()
		wantReset(t, b)
		p.a = newTunnel(t, p.cfgA)
		p.toB = p.a.Peer("b")
		a, b = talk(t, p.toB, p.toA, ClassMessages)
		say(t, a, b, "the dialing end is back")
	})
}

// crash stops a gateway without notifying its peers.
func crash(tun *Tunnel) {
	tun.udp.(*udpListener).socket.Close()
	tun.Close()
}

func TestCrashIsNoticedAtTheNextPacket(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		a, b := p.lanes(t, ClassMessages)
		say(t, a, b, "x")
		crash(p.b)
		p.b = newTunnel(t, p.cfgB)
		done := make(chan struct{})
		defer close(done)
		go func() {
			for i := 0; ; i++ { // These packets are large enough to get a stateless reset.
				select {
				case <-done:
					return
				case <-time.After(20 * time.Millisecond):
					a.Write(make([]byte, 100))
				}
			}
		}()
		if r := wantReset(t, a); r.Reason != ReasonRestarted {
			t.Errorf("the reset is %v, want ReasonRestarted", r)
		}
	})
}

// Small packets get no stateless reset, but the ping that follows them does.
func TestCrashIsNoticedWithSmallPackets(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		a, b := p.lanes(t, ClassMessages)
		say(t, a, b, "x")
		crash(p.b)
		p.b = newTunnel(t, p.cfgB)
		a.Write([]byte("x"))
		if r := wantReset(t, a); r.Reason != ReasonRestarted {
			t.Errorf("the reset is %v, want ReasonRestarted", r)
		}
	})
}

func TestCrashOfTheDialingEnd(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		r := newRelay(t, n, p.b.Addr())
		p.cfgA.Peers[0].Endpoint = r.Addr()
		gone := newTunnel(t, p.cfgA)
		a, b := openBoth(t, gone.Peer("b"), p.toA, ClassMessages)
		say(t, a, b, "x")
		r.Down.Store(true) // Its CONNECTION_CLOSE is lost.
		gone.Close()
		a2, b2 := openBoth(t, p.toB, p.toA, ClassMessages) // The same key connects from another address.
		wantReset(t, b)
		say(t, a2, b2, "newest wins")
	})
}

func TestWrongKeyIsRefused(t *testing.T) {
	for _, c := range []Carrier{QUIC, TLS} {
		for _, end := range []string{"dialing", "listening"} {
			runInMemory(t, c.String()+" "+end+" end unknown", func(t *testing.T, n *memnet.Network) {
				other := newKey(t).Fingerprint()
				p := newPair(t, n, []Carrier{c}, func(a, b *Config) {
					if end == "dialing" {
						b.Peers[0].Fingerprints[0] = other
					}
				})
				toB := p.toB
				if end == "listening" {
					cfg := p.cfgA
					cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{other}, Endpoint: p.cfgB.Listen}}
					toB = newTunnel(t, cfg).Peer("b")
				}
				want, words := ErrWrongKey, p.kb.Fingerprint().String()
				if end == "dialing" {
					want, words = ErrRefused, p.ka.Fingerprint().String()
				}
				if err := wantFailure(t, toB, want); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), words) {
					t.Errorf("the failure is %v, want a deadline with %q", err, words)
				}
				if s := toB.Status(); s.Connected || s.Attempts == 0 || !errors.Is(s.LastError, want) {
					t.Errorf("the status is %+v, want no connection, some attempts and the error %v", s, want)
				}
				if end == "dialing" && p.b.Refused() == 0 {
					t.Error("the listener did not count the unauthenticated client")
				}
				if p.toA.Status().Connected {
					t.Error("the listening end thinks it is connected")
				}
			})
		}
	}
}

func TestPlainChecksClaims(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{Plain}, nil)
		for name, peer := range map[string]struct {
			key  Key
			want Fingerprint
			err  error
		}{
			"caller unknown": {newKey(t), p.kb.Fingerprint(), ErrRefused},
			"other gateway":  {p.ka, newKey(t).Fingerprint(), ErrWrongKey},
		} {
			tun := newTunnel(t, Config{Network: n, Key: peer.key, Carriers: []Carrier{Plain},
				Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{peer.want}, Endpoint: p.cfgB.Listen}}})
			t.Log(name)
			wantFailure(t, tun.Peer("b"), peer.err)
		}
		tlsOnly := p.cfgA
		tlsOnly.Carriers = []Carrier{TLS}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if l, err := newTunnel(t, tlsOnly).Peer("b").Lane(ctx, ClassBulk); err == nil {
			t.Errorf("TLS accepted by a plain listener: %v", l)
		}
		if p.b.Refused() == 0 {
			t.Error("nothing counted")
		}
	})
}

func TestUnauthenticatedClientsDoNoHarm(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC, TLS}, nil)
		a, b := p.lanes(t, ClassMessages)
		var silent []net.Conn
		for range admission.DefaultLimits.PerSource + 10 { // These clients connect and send nothing.
			c, err := n.Dial("tcp", p.cfgB.Listen)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			silent = append(silent, c)
		}
		udp, err := n.Dial("udp", p.cfgB.Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer udp.Close()
		for i := range 300 {
			udp.Write([]byte(strings.Repeat(fmt.Sprint(i), 1200)[:1200]))
		}
		silent[0].Write([]byte("GET / HTTP/1.1\r\n\r\n"))
		say(t, a, b, "still here")
		eventually(t, "those that gave way are counted", func() bool { return p.b.Calls()["tls"].Evicted >= 9 })
	})
}

func TestBothDialConverges(t *testing.T) {
	for _, c := range [][]Carrier{{QUIC}, {TLS}, {QUIC, TLS}} {
		runInMemory(t, fmt.Sprint(c), func(t *testing.T, n *memnet.Network) {
			small, large := orderedKeys(t)
			portA, portB := n.Free(), n.Free()
			for range 3 {
				a := newTunnel(t, Config{Network: n, Key: small, Carriers: c, Listen: portA,
					Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{large.Fingerprint()}, Endpoint: portB}}})
				b := newTunnel(t, Config{Network: n, Key: large, Carriers: c, Listen: portB,
					Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{small.Fingerprint()}, Endpoint: portA}}})
				converge(t, a.Peer("b"), b.Peer("a"))
				if a.Peer("b").Status().Dialed == b.Peer("a").Status().Dialed {
					t.Errorf("both ends think the same of who dialed: %+v; %+v", a.Peer("b").Status(), b.Peer("a").Status())
				}
				a.Close()
				b.Close()
			}
		})
	}
}

// blackHole binds a UDP port and never answers.
func blackHole(t *testing.T, n *memnet.Network, addr string) net.PacketConn {
	udp, err := n.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { udp.Close() })
	return udp
}

func TestFallbackToTLSAndBack(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{TLS}, nil)
		hole := blackHole(t, n, p.cfgB.Listen)
		cfg := p.cfgA
		cfg.Carriers = []Carrier{QUIC, TLS}
		cfg.FallbackDelay, cfg.RetryPreferred = 200*time.Millisecond, 500*time.Millisecond
		a := newTunnel(t, cfg).Peer("b")
		la, lb := openBoth(t, a, p.toA, ClassMessages)
		ba, bb := openBoth(t, a, p.toA, ClassBulk)
		say(t, la, lb, "over TLS")
		say(t, bb, ba, "over TLS")
		if la.Carrier() != TLS || a.Status().Carrier != TLS {
			t.Fatalf("carrier %v", la.Carrier())
		}
		time.Sleep(2 * time.Second) // QUIC is retried meanwhile.
		say(t, lb, la, "and the lane stays")
		// The port opens.
		hole.Close()
		p.b.Close()
		p.cfgB.Carriers = []Carrier{QUIC, TLS}
		b := newTunnel(t, p.cfgB)
		var ends sync.WaitGroup
		ends.Go(func() { la = laneOver(t, a, QUIC) })
		ends.Go(func() { lb = laneOver(t, b.Peer("a"), QUIC) })
		ends.Wait()
		if !t.Failed() {
			say(t, la, lb, "over QUIC")
		}
	})
}

// laneOver returns a peer's first lane over a transport. It waits for the end of each other lane, which may come at any time.
func laneOver(t *testing.T, p *Peer, carrier Carrier) *Lane {
	deadline := time.Now().Add(testTimeout)
	ctx, cancel := context.WithDeadline(t.Context(), deadline)
	defer cancel()
	for ctx.Err() == nil {
		l, err := p.Lane(ctx, ClassMessages)
		if err != nil {
			break
		}
		if l.Carrier() == carrier {
			return l
		}
		l.SetReadDeadline(deadline)
		io.Copy(io.Discard, l)
	}
	t.Errorf("no lane to %s has used %v: %+v", p.Name(), carrier, p.Status())
	return nil
}

func TestMoveToPreferredTransport(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC, TLS}, nil)
		r := newRelay(t, n, p.b.Addr())
		r.Down.Store(true)
		carryTCP(t, n, r, p.cfgB.Listen)
		cfg := p.cfgA
		cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: r.Addr()}}
		cfg.FallbackDelay, cfg.RetryPreferred = 100*time.Millisecond, 300*time.Millisecond
		a := newTunnel(t, cfg).Peer("b")
		la, lb := openBoth(t, a, p.toA, ClassMessages)
		say(t, la, lb, "over TLS")
		r.Down.Store(false)
		la.SetReadDeadline(time.Now().Add(testTimeout))
		if _, err := la.Read(make([]byte, 1)); err == nil || err == os.ErrDeadlineExceeded {
			t.Fatalf("the lane over TLS stays: %v", err)
		}
		la, lb = talk(t, a, p.toA, ClassMessages)
		if la.Carrier() != QUIC || lb.Carrier() != QUIC {
			t.Errorf("moved to %v", la.Carrier())
		}
	})
}

func TestAddressChangeKeepsTheLane(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		r := newRelay(t, n, p.b.Addr())
		cfg := p.cfgA
		cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: r.Addr()}}
		a, b := openBoth(t, newTunnel(t, cfg).Peer("b"), p.toA, ClassMessages)
		say(t, a, b, "before")
		for i := range 3 {
			before := b.RemoteAddr().String()
			rebind(t, r, p.b.Addr())
			say(t, a, b, "up")
			say(t, b, a, "down")
			eventually(t, "the new port is used", func() bool {
				say(t, a, b, "more")
				return b.RemoteAddr().String() != before
			})
			say(t, b, a, fmt.Sprint("after change ", i))
		}
	})
}

func TestEndpointMovesToAnotherListener(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		// The endpoint stays the same, but the relay behind it switches to another
		// listener.
		p := newPair(t, n, []Carrier{QUIC}, nil)
		r := newRelay(t, n, p.b.Addr())
		cfg := p.cfgA
		cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: r.Addr()}}
		tun := newTunnel(t, cfg)
		a, b := openBoth(t, tun.Peer("b"), p.toA, ClassMessages)
		say(t, a, b, "before")
		cfgB := p.cfgB
		cfgB.Listen = "127.0.0.1:0"
		moved := newTunnel(t, cfgB)
		rebind(t, r, moved.Addr())
		a, b = talk(t, tun.Peer("b"), moved.Peer("a"), ClassMessages)
		say(t, a, b, "after")
	})
}

func TestManyPeers(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		hub := Config{Network: n, Key: newKey(t), Listen: "127.0.0.1:0", Carriers: []Carrier{QUIC}, Logger: slog.New(slog.DiscardHandler)}
		var keys []Key
		for i := range 20 {
			keys = append(keys, newKey(t))
			hub.Peers = append(hub.Peers, PeerConfig{Name: fmt.Sprint(i), Fingerprints: []Fingerprint{keys[i].Fingerprint()}})
		}
		h := newTunnel(t, hub)
		var wg sync.WaitGroup
		for i, k := range keys {
			wg.Go(func() {
				tun := newTunnel(t, Config{Network: n, Key: k, DialTimeout: 10 * testTimeout, Carriers: hub.Carriers, Logger: hub.Logger, Peers: []PeerConfig{{Name: "hub", Fingerprints: []Fingerprint{h.Fingerprint()}, Endpoint: h.Addr().String()}}})
				a, b := openBoth(t, tun.Peer("hub"), h.Peer(fmt.Sprint(i)), ClassMessages)
				say(t, a, b, fmt.Sprint("I am ", i))
			})
		}
		wg.Wait()
		if got := h.peers.Len(); got != 20 {
			t.Errorf("%d peers", got)
		}
		eventually(t, "no handshake left half open", func() bool { return h.Calls()["quic"].HalfOpen == 0 })
	})
}

// The stateless reset key follows a reloaded key, so the next restart is noticed as such.
func TestCrashAfterKeyReload(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		p.cfgB.Key = newKey(t)
		reload(t, p.b, p.cfgB.Key, "a", "", p.ka)
		reload(t, p.a, p.ka, "b", p.cfgB.Listen, p.cfgB.Key)
		a, b := p.lanes(t, ClassMessages)
		say(t, a, b, "x")
		crash(p.b)
		newTunnel(t, p.cfgB)
		a.Write(make([]byte, 100))
		if r := wantReset(t, a); r.Reason != ReasonRestarted {
			t.Errorf("the reset is %v, want ReasonRestarted", r)
		}
	})
}

func TestConnectionIDsNeverRepeat(t *testing.T) {
	ids, seen := new(connectionIDs), map[quic.ConnectionID]bool{}
	for i := range 1<<16 + 1 {
		id, err := ids.GenerateConnectionID()
		if (err != nil) != (i == 1<<16) || seen[id] {
			t.Fatalf("ID %d is %v, error %v", i, id, err)
		}
		seen[id] = true
	}
}
