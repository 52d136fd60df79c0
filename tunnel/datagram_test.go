package tunnel

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"runtime"
	"testing"
	"time"
)

// wantDatagram sends one, and wants it to be the next that arrives.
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
	p := newPair(t, []Carrier{QUIC}, nil)
	a, b := p.lanes(t, ClassMessages)
	for _, d := range []Datagram{{1, 0, nil}, {2, maxFlags, []byte("ping")}, {DatagramWindow, 1, make([]byte, MaxDatagram)}} {
		wantDatagram(t, a, b, d)
		wantDatagram(t, b, a, d)
	}
	for _, d := range []Datagram{{DatagramWindow, 0, nil}, {100, maxFlags + 1, nil}, {100, 0, make([]byte, MaxDatagram+1)}} {
		if err := a.Datagrams().Send(d); !errors.Is(err, ErrDatagram) {
			t.Errorf("%.4x: %v", d, err)
		}
	}
	if bulk, _ := p.lanes(t, ClassBulk); bulk.Datagrams() != nil {
		t.Error("bulk has datagrams")
	}
	if tcp, _ := newPair(t, []Carrier{TLS}, nil).lanes(t, ClassMessages); tcp.Datagrams() != nil {
		t.Error("TLS has datagrams")
	}
	p.a.Close()
	eventually(t, "the connection is forgotten", func() bool {
		s := b.conn.sorter
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.lanes)+len(s.at) == 0
	})
}

func sealed(t *testing.T, from *Lane, number uint64) []byte {
	packet, err := from.Datagrams().sealing.seal(nil, Datagram{number, 1, []byte("payload")})
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

// What someone on the link can do with the datagrams that he sees.
func TestDatagramsAreTakenOnce(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, nil)
	old, _ := p.lanes(t, ClassMessages)
	other, _ := newPair(t, []Carrier{QUIC}, nil).lanes(t, ClassMessages)
	const first = 1<<phaseBits - 2 // so that the window lies in two phases
	ofOld := sealed(t, old, first)
	old.Reset(nil)
	a, b := settle(t, p.toB, p.toA, ClassMessages)
	d := b.Datagrams()
	d.Expect(first)
	good := sealed(t, a, first)
	for i := range 8 * len(good) {
		changed := bytes.Clone(good)
		changed[i/8] ^= 1 << (i % 8)
		if d.take(changed) || d.take(good[:i/8]) {
			t.Fatalf("taken with bit %d turned, or cut there", i)
		}
	}
	for _, test := range []struct {
		name   string
		packet []byte
		taken  bool
	}{
		{"of the epoch before", ofOld, false},
		{"of another connection", sealed(t, other, first), false},
		{"reflected", sealed(t, b, first), false},
		{"before the window", sealed(t, a, first-1), false},
		{"an old one with the same counter", sealed(t, a, first-256), false},
		{"past the window", sealed(t, a, first+DatagramWindow), false},
		{"the window's last", sealed(t, a, first+DatagramWindow-1), true},
		{"its first, of the phase before", good, true},
		{"again", good, false},
	} {
		if d.take(test.packet) != test.taken {
			t.Errorf("%s: taken is not %v", test.name, test.taken)
		}
	}
	for n := uint64(3 << phaseBits); n < 3<<phaseBits+2*DatagramWindow; n++ { // nobody reads them
		if d.Expect(n); !d.take(sealed(t, a, n)) {
			t.Fatalf("%d is not taken", n)
		}
	}
	d.Expect(1 << 40)
	d.forged = maxForged - 1
	if !d.take(sealed(t, a, 1<<40)) || d.take(sealed(t, b, 1<<40+1)) || d.take(sealed(t, a, 1<<40+1)) {
		t.Error("the last forgery is not where taking ends")
	}
}

// SPEC.md 11.4.
func TestDatagramVectors(t *testing.T) {
	export := func(label string, context []byte, n int) ([]byte, error) {
		return hkdf.Expand(sha256.New, []byte(label), string(context), n)
	}
	for suite, want := range map[uint16]string{
		tls.TLS_AES_128_GCM_SHA256:       "01028e99e2a4848477e5311958b3736b4c0fde57975542",
		tls.TLS_CHACHA20_POLY1305_SHA256: "01021ea4ea23625ad218730cb123dc0794c8d9573a76de",
	} {
		keys := datagramKeys{export: export, suite: suite, stream: 4, ofCaller: true}
		keys.seal(nil, Datagram{Number: 1}) // of a phase whose place the next one takes
		got, err := keys.seal(nil, Datagram{0x20102, 1, []byte{0x11, 0x22, 0x33, 0x44, 0xaa}})
		if err != nil || hex.EncodeToString(got) != want {
			t.Errorf("%s: %x, %v", tls.CipherSuiteName(suite), got, err)
		}
	}
}

func TestDatagramsFollowTheConnection(t *testing.T) {
	p, r := narrowPair(t)
	a, b := p.lanes(t, ClassMessages)
	wantDatagram(t, a, b, Datagram{Number: 1})
	before := b.RemoteAddr().String()
	r.rebind(t)
	eventually(t, "the connection moves", func() bool {
		say(t, a, b, "here now")
		return b.RemoteAddr().String() != before
	})
	time.Sleep(sortPace)
	wantDatagram(t, a, b, Datagram{Number: 2})
	wantDatagram(t, b, a, Datagram{Number: 1})
}

func TestDatagramsComeFromTheAddressCalled(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has all of 127/8 on its loopback device")
	}
	ka, kb := newKey(t), newKey(t)
	called := newTunnel(t, Config{Key: kb, Carriers: []Carrier{QUIC}, Listen: ":0", Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{ka.Fingerprint()}}}})
	_, port, _ := net.SplitHostPort(called.Addr().String())
	caller := newTunnel(t, Config{Key: ka, Carriers: []Carrier{QUIC}, Peers: []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{kb.Fingerprint()}, Endpoint: "127.0.0.9:" + port}}})
	a, b := openBoth(t, caller.Peer("b"), called.Peer("a"), ClassMessages)
	wantDatagram(t, b, a, Datagram{Number: 1})
	wantDatagram(t, a, b, Datagram{Number: 1})
}
