package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"sheaf/internal/testbed/memnet"
	"sheaf/internal/testbed/netem"
	_ "sheaf/internal/testbed/rapidseed"
)

// If several handshakes succeed, the connection that the initiator chooses
// survives. The order of arrival at the listener and the end of the other
// connections do not matter.
func TestChosenConnectionSurvives(t *testing.T) {
	for _, chosen := range []string{"first QUIC", "second QUIC", "TLS"} {
		runInMemory(t, chosen, func(t *testing.T, n *memnet.Network) {
			p := newPair(t, n, []Carrier{QUIC, TLS}, nil)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			conns := map[string]connection{}
			for _, c := range []struct {
				name string
				Carrier
			}{{"first QUIC", QUIC}, {"TLS", TLS}, {"second QUIC", QUIC}} {
				got := dial(t, p.toB, c.Carrier)
				conns[c.name] = got
			}
			eventually(t, "the other end has heard of all", func() bool {
				p.toA.mu.Lock()
				defer p.toA.mu.Unlock()
				return len(p.toA.gate.waiting) == 3
			})
			if p.toA.Status().Connected {
				t.Error("connected before there was a lane")
			}
			c := conns[chosen]
			if err := p.toB.dialer.take(ctx, c, ClassMessages); err != nil {
				t.Fatal(err)
			}
			a, b := p.lanes(t, ClassMessages)
			say(t, a, b, "over "+chosen)
			for name, c := range conns {
				if name != chosen {
					c.close(ReasonDuplicate)
				}
			}
			eventually(t, "the others are forgotten", func() bool {
				p.toA.mu.Lock()
				defer p.toA.mu.Unlock()
				return len(p.toA.gate.waiting) == 0
			})
			say(t, b, a, "still")
			if got := p.toA.Status(); got.Carrier != c.info().carrier {
				t.Errorf("the status is %+v, want the chosen connection's transport %v", got, c.info().carrier)
			}
			if p.b.Refused() != 0 {
				t.Error("an abandoned dial counts as an unauthenticated client's")
			}
		})
	}
}

// A lane on a connection that the initiator has abandoned is refused.
func TestLateLaneIsRefused(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		old := dial(t, p.toB, QUIC)
		p.toB.mu.Lock()
		p.toB.lanes.epoch++
		late := header{class: ClassBulk, instance: p.a.instance, epoch: p.toB.lanes.epoch}
		p.toB.mu.Unlock()
		a, b := p.lanes(t, ClassMessages) // This uses a new connection.
		if _, err := old.open(ctx, late); err != nil {
			t.Fatal(err)
		}
		select {
		case <-old.(*quicConn).Context().Done():
		case <-ctx.Done():
			t.Fatal("the late one is taken")
		}
		if why := resetOf(context.Cause(old.(*quicConn).Context())); why.Reason != ReasonSuperseded || !why.Remote {
			t.Errorf("the late one: %v", why)
		}
		old.close(ReasonDuplicate)
		say(t, a, b, "the chosen one stays")
	})
}

// The connections that wait for a lane are bounded, and the oldest is evicted.
func TestWaitingIsBounded(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		var all []connection
		for i := range maxWaiting + 1 {
			c := dial(t, p.toB, QUIC)
			all = append(all, c)
			eventually(t, "the other end knows", func() bool {
				p.toA.mu.Lock()
				defer p.toA.mu.Unlock()
				return len(p.toA.gate.waiting) == min(i+1, maxWaiting)
			})
		}
		for i, c := range all {
			select {
			case <-c.(*quicConn).Context().Done():
				if i != 0 {
					t.Errorf("call %d was ended", i)
				}
			case <-time.After(map[bool]time.Duration{true: testTimeout}[i == 0]):
				if i == 0 {
					t.Error("the first one is still there")
				}
			}
			c.close(ReasonDuplicate)
		}
	})
}

// Both ends dial at once over different transports, and agree on one
// connection.
func TestBothDialOverDifferentTransports(t *testing.T) {
	for _, smaller := range []Carrier{QUIC, TLS} {
		runInMemory(t, fmt.Sprint("the smaller fingerprint prefers ", smaller), func(t *testing.T, n *memnet.Network) {
			small, large := orderedKeys(t)
			order := map[Carrier][]Carrier{QUIC: {QUIC, TLS}, TLS: {TLS, QUIC}}
			portA, portB := n.Free(), n.Free()
			for range 5 {
				a := newTunnel(t, Config{Network: n, Key: small, Carriers: order[smaller], Listen: portA,
					Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{large.Fingerprint()}, Endpoint: portB}}})
				b := newTunnel(t, Config{Network: n, Key: large, Carriers: order[QUIC+TLS-smaller], Listen: portB,
					Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{small.Fingerprint()}, Endpoint: portA}}})
				converge(t, a.Peer("b"), b.Peer("a"))
				sa, sb := a.Peer("b").Status(), b.Peer("a").Status()
				if sa.Carrier != sb.Carrier || sa.Dialed == sb.Dialed {
					t.Errorf("the ends differ: %+v; %+v", sa, sb)
				}
				a.Close()
				b.Close()
			}
		})
	}
}

// When UDP is blocked during a connection, the initiator falls back to TCP long
// before the idle timeout, even if only the listener has data to send.
func TestUDPBlockedMidSession(t *testing.T) {
	for _, sender := range []string{"calling", "called"} {
		runInMemory(t, sender+" end sends", func(t *testing.T, n *memnet.Network) {
			p := newPair(t, n, []Carrier{QUIC, TLS}, nil)
			r := newRelay(t, n, p.b.Addr())
			carryTCP(t, n, r, p.cfgB.Listen)
			cfg := p.cfgA
			cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: r.Addr()}}
			a := newTunnel(t, cfg).Peer("b")
			la, lb := openBoth(t, a, p.toA, ClassMessages)
			if la.Carrier() != QUIC {
				t.Fatalf("over %v", la.Carrier())
			}
			from, to := la, lb
			if sender == "called" {
				from, to = lb, la
			}
			for range 20 {
				say(t, from, to, "tick")
				time.Sleep(100 * time.Millisecond)
			}
			r.Down.Store(true)
			// testTimeout is far shorter than the idle timeout.
			for end := time.Now().Add(testTimeout); ; {
				from.SetWriteDeadline(time.Now().Add(time.Second))
				from.Write([]byte("tick"))
				la.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
				if _, err := la.Read(make([]byte, 1<<10)); errors.Is(err, ErrReset) {
					break
				}
				if time.Now().After(end) {
					t.Fatal("the lane over QUIC stays")
				}
			}
			la, lb = talk(t, a, p.toA, ClassMessages)
			if la.Carrier() != TLS || lb.Carrier() != TLS {
				t.Errorf("moved to %v", la.Carrier())
			}
		})
	}
}

// The kernel of a stopped peer accepts the TCP fallback. When the peer resumes, it answers the
// handshake first, but the QUIC connection must survive.
func TestResumedPeerKeepsConnection(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC, TLS}, nil)
		r := newRelay(t, n, p.b.Addr())
		cfg := p.cfgA
		cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: r.Addr()}}
		a := newTunnel(t, cfg).Peer("b")
		la, _ := openBoth(t, a, p.toA, ClassMessages)
		ln, err := n.Listen("tcp", cfg.Peers[0].Endpoint)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		r.Down.Store(true)
		la.Write([]byte("tick"))

		ln.(*memnet.Listener).SetDeadline(time.Now().Add(testTimeout))
		fallback, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer fallback.Close()
		fallback.SetDeadline(time.Now().Add(2 * testTimeout))
		first := make([]byte, 1)
		if _, err := fallback.Read(first); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2500 * time.Millisecond) // The peer is still stopped.
		peer, err := n.Dial("tcp", p.cfgB.Listen)
		if err != nil {
			t.Fatal(err)
		}
		r.Down.Store(false)
		peer.Write(first)
		go copyConn(peer, fallback)
		go copyConn(fallback, peer)

		eventually(t, "the peer answers", func() bool { return !a.supervisor.silent.Load() })
		if got := a.Status().Carrier; got != QUIC {
			t.Errorf("the connection moved to %v", got)
		}
	})
}

// carryTCP makes the relay's port forward TCP too.
func carryTCP(t testing.TB, n *memnet.Network, r *netem.Relay, target string) {
	ln, err := n.Listen("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			d, err := n.Dial("tcp", target)
			if err != nil {
				c.Close()
				return
			}
			go copyConn(d, c)
			go copyConn(c, d)
		}
	}()
}

func copyConn(to, from net.Conn) {
	b := make([]byte, 1<<14)
	for {
		n, err := from.Read(b)
		if err != nil {
			to.Close()
			return
		}
		to.Write(b[:n])
	}
}

// A fakeConn has only what a connSet looks at.
type fakeConn struct {
	connection
	connInfo connInfo
	rtt      time.Duration
	inFlight int
}

func (c *fakeConn) info() *connInfo { return &c.connInfo }
func (c *fakeConn) path() Path      { return Path{RTT: c.rtt, InFlight: c.inFlight} }

func TestConnectionIsStuckUntilItHasRecovered(t *testing.T) {
	const rtt = 10 * time.Second
	const limit = recoveryTime + recoveryTrips*rtt
	for name, c := range map[string]struct {
		silent   bool
		since    time.Duration
		inFlight int
		want     bool
	}{
		"silent":                    {true, time.Hour, 0, true},
		"heard again, data waits":   {false, limit - 1, 1, true},
		"heard again, nothing sent": {false, 0, 0, false},
		"recovered":                 {false, limit, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := &fakeConn{connInfo: connInfo{silentAt: time.Now().Add(-c.since)}, rtt: rtt, inFlight: c.inFlight}
			conn.connInfo.silent.Store(c.silent)
			if got := isStuck(conn); got != c.want {
				t.Errorf("%s: stuck is %v", name, got)
			}
		})
	}
}

// Whatever the transports and the order of arrival, the smaller fingerprint's connection wins
// a crossing. After that window, which grows with the round trip, the newer one wins.
func TestCrossing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		k, smaller := keys{Fingerprint{2}, Fingerprint{1}}, rapid.Bool().Draw(t, "smaller")
		if smaller {
			k.own, k.peer = k.peer, k.own
		}
		dialed, slow, late := rapid.Bool().Draw(t, "dialed"), rapid.Bool().Draw(t, "slow"), rapid.Bool().Draw(t, "late")
		carrier := rapid.SampledFrom(DefaultCarriers)
		old := &fakeConn{connInfo: connInfo{carrier: carrier.Draw(t, "old"), keys: k, dialed: !dialed, since: time.Now()}}
		next := &fakeConn{connInfo: connInfo{carrier: carrier.Draw(t, "next"), keys: k, dialed: dialed}}
		if slow {
			old.rtt = 10 * time.Second
		}
		if late {
			old.connInfo.since = time.Now().Add(-2 * minCrossing)
		}
		opening := connSet{opening: true}
		if err := opening.check(next, header{epoch: 1}); (err != nil) != (smaller && !dialed) {
			t.Errorf("while a TCP lane is being opened: %v", err)
		}
		var s connSet
		s.add(old, header{epoch: 1})
		if err := s.check(next, header{epoch: 2}); (err == nil) != (dialed == smaller || late && !slow) {
			t.Errorf("check returned %v", err)
		}
	})
}

// A handshake that finishes just as its attempt ends yields an error, and is closed.
func TestHandshakeFinishesAtTheDeadline(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, carriers []Carrier) {
		p := newPair(t, n, carriers, nil)
		c := dial(t, p.toB, carriers[0])
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		if err := p.toB.dialer.take(ctx, c, ClassMessages); !errors.Is(err, context.DeadlineExceeded) || p.toB.Status().Connected {
			t.Errorf("take returned %v; status %+v", err, p.toB.Status())
		}
		if _, err := c.open(t.Context(), header{}); err == nil {
			t.Error("the connection is still open")
		}
		a, b := p.lanes(t, ClassMessages)
		say(t, a, b, "the next attempt works")
	})
}
