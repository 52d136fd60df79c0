package tunnel

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/socket"
)

// signalTo returns a UDP socket that is connected to the tunnel.
func signalTo(t *testing.T, host string, to *Tunnel) *net.UDPConn {
	t.Helper()
	conn, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: net.ParseIP(host), Port: to.Addr().(*net.UDPAddr).Port})
	if err != nil {
		t.Skipf("this host has no %s: %v", host, err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(testTimeout))
	return conn
}

func wantSignal(t *testing.T, conn net.Conn, want ...byte) {
	t.Helper()
	b := make([]byte, 64)
	if n, err := conn.Read(b); err != nil || !bytes.Equal(b[:n], want) {
		t.Fatalf("%x and %v, not %x", b[:n], err, want)
	}
}

// Signals are answered from the address that they were sent to. Other packets
// get no answer.
func TestSignals(t *testing.T) {
	p := newPair(t, HostNetwork{}, []Carrier{QUIC}, func(_, b *Config) { b.Listen = ":0" })
	lane, _ := p.lanes(t, ClassMessages)
	own := socket.Echo{Token: lane.conn.(*quicConn).echoToken}
	other := own
	other.Token[3]++
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
		t.Run(host, func(t *testing.T) {
			conn := signalTo(t, host, p.b)
			for _, stray := range [][]byte{{socket.Keepalive}, make([]byte, 30), keyQuery(p.ka)} {
				conn.Write(stray)
				wantSignal(t, conn, socket.Notify)
			}
			valid, late := socket.AppendEcho(nil, socket.EchoRequest, own), socket.Echo{Token: own.Token, Delay: 500 * time.Millisecond}
			for _, b := range [][]byte{
				{}, {socket.Notify}, {socket.Keepalive, 0}, socket.AppendEcho(nil, socket.EchoReply, own), socket.AppendEcho(nil, socket.EchoRequest, other),
				valid[:len(valid)-1], append(valid, 0), keyQuery(p.kb), keyQuery(p.ka)[:16], append(keyQuery(p.ka), 0),
			} {
				conn.Write(b)
			}
			// The first request is not answered within the test, and the second one replaces it.
			conn.Write(socket.AppendEcho(nil, socket.EchoRequest, socket.Echo{Token: own.Token, Delay: time.Hour}))
			conn.Write([]byte{socket.Keepalive})
			wantSignal(t, conn, socket.Notify)
			conn.Write(socket.AppendEcho(nil, socket.EchoRequest, late))
			wantSignal(t, conn, socket.AppendEcho(nil, socket.EchoReply, late)...)
		})
	}
}

func keyQuery(k Key) []byte {
	token := admission.NewToken(k.Fingerprint(), Fingerprint{})
	return append([]byte{socket.KeyQuery}, token[:]...)
}

func TestOneEchoIsPendingPerConnection(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		_, lane := p.lanes(t, ClassMessages)
		l, echo := p.b.udp.(*udpListener), socket.Echo{Token: lane.conn.(*quicConn).echoToken, Delay: time.Hour}
		var timers []*time.Timer
		for range 2 {
			l.scheduleEcho(signal{}, echo)
			timers = append(timers, l.byToken[echo.Token].echo)
		}
		if timers[0].Stop() {
			t.Error("the first echo is still pending")
		}
		p.b.Close()
		if timers[1].Stop() {
			t.Error("an echo has outlived its connection")
		}
	})
}

func TestSignalFloodIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, b := range map[int][]byte{maxSignals: {socket.Keepalive}, keyQueryRate: keyQuery(newKey(t))} {
			l := newUDPListener(&Tunnel{}, nil)
			for range want + 1 {
				l.receive(b, nil, netip.AddrPort{})
			}
			if len(l.signals) != want {
				t.Errorf("%d signals of type %#x wait, want %d", len(l.signals), b[0], want)
			}
		}
	})
}
