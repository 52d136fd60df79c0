package tunnel

import (
	"bytes"
	"errors"
	"net"
	"runtime"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
)

// wantDatagram sends a datagram and checks that it is the next to arrive.
func wantDatagram(t *testing.T, from, to *Lane, d Datagram) {
	t.Helper()
	received := to.Datagrams().Received()
	if err := from.Datagrams().Send(d); err != nil {
		t.Fatal(err)
	}
	select {
	case got := <-received:
		if got.Number != d.Number || got.Flags != d.Flags || !bytes.Equal(got.Payload, d.Payload) {
			t.Fatalf("got %.20x, want %.20x", got, d)
		}
	case <-time.After(10 * time.Second):
		t.Fatalf("datagram %d does not arrive", d.Number)
	}
}

func TestDatagrams(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		var a, b [NumClasses]*Lane
		for class := range NumClasses {
			a[class], b[class] = p.lanes(t, class)
		}
		for class, maxFlags := range [NumClasses]uint8{ClassMessages: 0x1f, ClassBulk: 0x0f} {
			for _, d := range []Datagram{{Number: 1}, {Number: 2, Flags: maxFlags, Payload: []byte("ping")}, {Number: DatagramWindow, Flags: 1, Payload: make([]byte, MaxDatagram)}} {
				wantDatagram(t, a[class], b[class], d)
				wantDatagram(t, b[class], a[class], d)
			}
			for _, d := range []Datagram{{Number: DatagramWindow}, {Number: 100, Flags: maxFlags + 1}, {Number: 100, Payload: make([]byte, MaxDatagram+1)}} {
				if err := a[class].Datagrams().Send(d); !errors.Is(err, ErrDatagram) {
					t.Errorf("%v lane, %.4x: %v", Class(class), d, err)
				}
			}
		}
		if tcp, _ := newPair(t, n, []Carrier{TLS}, nil).lanes(t, ClassMessages); tcp.Datagrams() != nil {
			t.Error("TLS has datagrams")
		}
		p.a.Close()
		eventually(t, "the connection is forgotten", func() bool {
			s := p.b.udp.(*udpListener)
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.byAddr)+len(s.byToken) == 0
		})
	})
}

func TestDatagramsFollowTheConnection(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p, r := relayedPair(t, n)
		a, b := p.lanes(t, ClassMessages)
		wantDatagram(t, a, b, Datagram{Number: 1})
		before := b.RemoteAddr().String()
		rebind(t, r, p.b.Addr())
		eventually(t, "the connection moves", func() bool {
			say(t, a, b, "here now")
			return b.RemoteAddr().String() != before
		})
		say(t, b, a, "the move is complete")
		wantDatagram(t, a, b, Datagram{Number: 2})
		wantDatagram(t, b, a, Datagram{Number: 1})
	})
}

func TestDatagramsComeFromTheDialedAddress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has all of 127/8 on its loopback device")
	}
	ka, kb := newKey(t), newKey(t)
	listener := newTunnel(t, Config{Key: kb, Carriers: []Carrier{QUIC}, Listen: ":0", Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{ka.Fingerprint()}}}})
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	initiator := newTunnel(t, Config{Key: ka, Carriers: []Carrier{QUIC}, Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{kb.Fingerprint()}, Endpoint: "127.0.0.9:" + port}}})
	a, b := openBoth(t, initiator.Peer("b"), listener.Peer("a"), ClassMessages)
	wantDatagram(t, b, a, Datagram{Number: 1})
	wantDatagram(t, a, b, Datagram{Number: 1})
}
