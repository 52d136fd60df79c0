package socket

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"

	"sheaf/tunnel/identity"
)

// A recordingConn sends each written packet to a channel.
type recordingConn struct {
	UDPConn
	packets chan string
}

func (w recordingConn) WriteMsgUDP(b, oob []byte, _ *net.UDPAddr) (int, int, error) {
	w.packets <- string(b) + string(oob)
	return len(b), len(oob), nil
}

func TestRepeat(t *testing.T) {
	for name, c := range map[string]struct {
		after               time.Duration
		first               byte
		size, count, copies int
	}{
		"off":         {0, 0x40, 50, 1, 0},
		"the largest": {time.Second, 0x40, maxRepeated, 1, 1},
		"too large":   {time.Second, 0x40, maxRepeated + 1, 1, 0},
		"a handshake": {time.Second, 0xc0, 50, 1, 0},
		"a signal":    {time.Second, Notify, 1, 1, 0},
		"the most":    {time.Second, 0x40, 50, maxRepeats, maxRepeats},
		"too many":    {time.Second, 0x40, 50, maxRepeats + 1, maxRepeats},
	} {
		synctest.Test(t, func(t *testing.T) {
			out := recordingConn{packets: make(chan string, 2*c.count)}
			conn := NewUDP(out, UDPConfig{Meter: NewMeter(), Repeat: c.after})
			for range 2 { // The second round shows that sent copies free their slots.
				b, oob := append([]byte{c.first}, make([]byte, c.size-1)...), []byte("control")
				want := string(b) + string(oob)
				for range c.count {
					conn.WriteMsgUDP(b, oob, nil)
				}
				clear(b)
				clear(oob)
				for _, n := range []int{c.count, c.copies} {
					synctest.Sleep(time.Second - 1)
					if len(out.packets) != n {
						t.Fatalf("%s: %d packets, not %d", name, len(out.packets), n)
					}
					for range n {
						if got := <-out.packets; got != want {
							t.Fatalf("%s: %q was sent", name, got)
						}
					}
				}
			}
		})
	}
}

// On Windows quic-go uses only ReadFrom and WriteTo. Hiding the other methods forces that here.
func TestQUICThroughEitherInterface(t *testing.T) {
	for name, wrap := range map[string]func(*UDP) net.PacketConn{
		"batches":              func(u *UDP) net.PacketConn { return u },
		"ReadFrom and WriteTo": func(u *UDP) net.PacketConn { return struct{ net.PacketConn }{u} },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			meter, others := NewMeter(), make(chan string, 1)
			open := func() (*UDP, *quic.Transport) {
				conn, err := Host{}.ListenUDP("udp4", "127.0.0.1:0")
				must(t, err)
				u := NewUDP(conn, UDPConfig{Meter: meter, Receive: func(b, _ []byte, _ netip.AddrPort) { others <- string(b) }})
				transport := &quic.Transport{Conn: wrap(u)}
				t.Cleanup(func() {
					transport.Close()
					u.Close()
				})
				return u, transport
			}
			key, err := identity.GenerateKey()
			must(t, err)
			id, err := identity.New(key)
			must(t, err)
			a, client := open()
			b, server := open()
			_, err = server.Listen(id.TLSConfig(nil), nil)
			must(t, err)
			_, err = client.Dial(ctx, b.LocalAddr(), id.TLSConfig(nil), nil)
			must(t, err)
			if sent, received := meter.Total(); min(sent, received) < 2*MaxPayload {
				t.Errorf("a handshake is counted as %d bytes sent and %d received", sent, received)
			}
			a.Signal(netip.Addr{}, AddrPort(b.LocalAddr()), 1, 2, 3)
			select {
			case got := <-others:
				if got != "\x01\x02\x03" {
					t.Errorf("received %q", got)
				}
			case <-ctx.Done():
				t.Error("a thin datagram was lost")
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDivert(t *testing.T) {
	out := recordingConn{packets: make(chan string, 8)}
	u, h := NewUDP(out, UDPConfig{Meter: NewMeter()}), new(Holder)
	if _, ok := u.Held(h); ok {
		t.Error("an empty holder has a packet")
	}
	for _, b := range []string{"A", "B", "C", "E"} {
		u.Divert(qlog.CalculateDatagramPayloadChecksum([]byte(b)), h)
	}
	for _, b := range []byte("ADBCA") {
		u.WriteTo([]byte{b}, &net.UDPAddr{})
	}
	u.CancelDiversions(h)
	u.WriteTo([]byte("E"), &net.UDPAddr{})
	var sent, held string
	for range len(out.packets) {
		p, _ := u.Held(h)
		sent, held = sent+<-out.packets, held+string(p.Payload)
	}
	if counted, _ := u.cfg.Meter.Total(); sent != "DAE" || held != "CBC" || counted != 3*29 {
		t.Errorf("sent %q in %d bytes and held %q", sent, counted, held)
	}
}
