package tunnel

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/identity"
)

func TestEnrolment(t *testing.T) {
	for _, carrier := range DefaultCarriers {
		runInMemory(t, carrier.String(), func(t *testing.T, n *memnet.Network) {
			client := newKey(t)
			hub := newTunnel(t, Config{Network: n, Key: newKey(t), Listen: "127.0.0.1:0", Carriers: []Carrier{carrier},
				Enrol: func(from netip.Addr, key Fingerprint, request []byte) []byte {
					if !from.IsLoopback() || key != client.Fingerprint() {
						t.Errorf("the request is from %v with the key %v", from, key)
					}
					return bytes.ToUpper(request)
				}})
			request := bytes.Repeat([]byte("a"), MaxEnrolMessage)
			reply, err := Enrolment{Network: n, Key: client, Endpoint: hub.Addr().String(), Listener: hub.Fingerprint()}.Exchange(t.Context(), request)
			if err != nil || reply.Carrier != carrier || !bytes.Equal(reply.Message, bytes.ToUpper(request)) {
				t.Fatalf("got %d bytes over %v: %v", len(reply.Message), reply.Carrier, err)
			}
			eventually(t, "the place is released", func() bool { return hub.enrolments.Stats().HalfOpen == 0 })
		})
	}
}

func TestEnrolmentIsRefused(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		never := func(netip.Addr, Fingerprint, []byte) []byte {
			t.Error("the request reached a listener with another key")
			return nil
		}
		for want, handler := range map[error]EnrolHandler{ErrWrongKey: never, ErrNoEnrolment: nil} {
			hub := newTunnel(t, Config{Network: n, Key: newKey(t), Listen: "127.0.0.1:0", Enrol: handler})
			_, err := Enrolment{Network: n, Key: newKey(t), Endpoint: hub.Addr().String(), Listener: newKey(t).Fingerprint()}.Exchange(t.Context(), nil)
			for _, err := range err.(interface{ Unwrap() []error }).Unwrap() {
				if !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			}
		}
	})
}

func TestEnrolMessageLimit(t *testing.T) {
	const n = MaxEnrolMessage + 1
	_, readErr := readEnrolMessage(bytes.NewReader([]byte{n >> 8, n & 0xff}))
	if writeErr := writeEnrolMessage(io.Discard, make([]byte, n)); !errors.Is(readErr, ErrProtocol) || !errors.Is(writeErr, ErrProtocol) {
		t.Errorf("reading: %v; writing: %v", readErr, writeErr)
	}
}

// enrollingPair returns a listener that echoes enrolment requests, and a function that opens an
// enrolment stream with the key of its configured peer.
func enrollingPair(t *testing.T, n *memnet.Network, carrier Carrier) (*pair, func() io.ReadWriter) {
	p := newPair(t, n, []Carrier{carrier}, func(_, b *Config) {
		b.Enrol = func(_ netip.Addr, _ Fingerprint, request []byte) []byte { return request }
	})
	conf := enrolTLS(p.a.identity.Load(), func(Fingerprint) error { return nil })
	conf.NextProtos = []string{identity.ALPN, enrolALPN}
	return p, func() io.ReadWriter {
		if carrier == TLS {
			conn, err := connectTLS(t.Context(), n, p.cfgB.Listen, conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			conn.SetDeadline(time.Now().Add(testTimeout))
			return conn
		}
		conn, err := connectQUIC(t.Context(), n, p.cfgB.Listen, conf, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.CloseWithError(0, "") })
		s, err := conn.OpenStream()
		if err != nil {
			t.Fatal(err)
		}
		s.SetDeadline(time.Now().Add(testTimeout))
		return s
	}
}

func TestEnrolmentGetsNoLane(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, carrier := range DefaultCarriers {
			p, open := enrollingPair(t, n, carrier)
			stream := open()
			if _, err := enrolRequest(nil).ask(stream); err != nil {
				t.Fatal(err)
			}
			stream.Write(appendHeader(nil, header{epoch: 1}))
			if rest, err := io.ReadAll(stream); len(rest) > 0 || isTimeout(err) || p.toA.Status().Connected {
				t.Errorf("%v: a lane header was answered with %x, %v", carrier, rest, err)
			}
		}
	})
}

func TestEnrolmentsAreBounded(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, carrier := range DefaultCarriers {
			p, open := enrollingPair(t, n, carrier)
			for i := 1; i <= enrolLimits.PerSource+1; i++ {
				if _, err := enrolRequest(nil).ask(open()); err != nil {
					t.Fatal(err)
				}
				if got, want := p.b.enrolments.Stats().HalfOpen, min(i, enrolLimits.PerSource); got != want {
					t.Fatalf("%v: %d of %d connections are held, want %d", carrier, got, i, want)
				}
			}
			a, b := p.lanes(t, ClassMessages)
			say(t, a, b, "peers still connect")
		}
	})
}
