package tunnel

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/net/ipv4"
)

// signalTo returns a socket that takes packets only from where it sends to.
func signalTo(t *testing.T, host string, to *Tunnel) *net.UDPConn {
	t.Helper()
	conn, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: net.ParseIP(host), Port: to.Addr().(*net.UDPAddr).Port})
	if err != nil {
		t.Skipf("this host has no %s: %v", host, err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	return conn
}

func wantSignal(t *testing.T, conn net.Conn, want ...byte) {
	t.Helper()
	b := make([]byte, 64)
	if n, err := conn.Read(b); err != nil || !bytes.Equal(b[:n], want) {
		t.Fatalf("%x and %v, not %x", b[:n], err, want)
	}
}

// Signals are answered from the address that they went to, and nothing else is.
func TestSignals(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, func(_, b *Config) { b.Listen = ":0" })
	lane, _ := p.lanes(t, ClassMessages)
	own := probe{token: lane.conn.probeToken}
	other := own
	other.token[3]++
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
		t.Run(host, func(t *testing.T) {
			conn := signalTo(t, host, p.b)
			for _, stray := range [][]byte{{signalKeepalive}, make([]byte, 30)} {
				conn.Write(stray)
				wantSignal(t, conn, signalNudge)
			}
			valid, late := own.append(nil, signalProbe), probe{own.token, probeUnit}
			for _, b := range [][]byte{
				{}, {signalNudge}, {signalKeepalive, 0}, own.append(nil, signalEcho), other.append(nil, signalProbe),
				valid[:probeLen-1], append(valid, 0),
			} {
				conn.Write(b)
			}
			begin := time.Now()
			conn.Write(late.append(nil, signalProbe))
			wantSignal(t, conn, late.append(nil, signalEcho)...)
			if time.Since(begin) < late.delay {
				t.Error("the echo came early")
			}
		})
	}
}

// A connection has one echo at a time, however many probes come.
func TestProbeReplacesTheLast(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, nil)
	_, lane := p.lanes(t, ClassMessages)
	s := signal{probe: &probe{lane.conn.probeToken, time.Hour}}
	p.b.responder.answer(s)
	first := lane.conn.echo.Load()
	p.b.responder.answer(s)
	if first.Stop() {
		t.Error("the first echo is still due")
	}
	p.a.Close()
	eventually(t, "no echo is due", func() bool { return lane.conn.echo.Load() == nil })
}

func TestProbeOnTheWire(t *testing.T) {
	longest := (&Config{KeepAlive: time.Hour}).liveness() * 17 / 16
	for delay, want := range map[time.Duration]string{0: "\x00\x00", 1: "\x00\x01", probeUnit + 1: "\x00\x02", longest: "\xef\x10"} {
		b := probe{probeToken([]byte("abcd")), delay}.append(nil, signalProbe)
		if p, ok := parseProbe(b); string(b) != "\x22abcd"+want || !ok || p.delay < delay || p.delay >= delay+probeUnit {
			t.Errorf("%v: %x, read as %v", delay, b, p)
		}
	}
}

// A flood of signals does not hold up the socket's reader.
func TestSignalsBeyondTheQueue(t *testing.T) {
	r := newResponder(nil, nil)
	for range maxSignals + 1 {
		r.take(&ipv4.Message{Addr: &net.UDPAddr{}}, nil)
	}
	if len(r.signals) != maxSignals {
		t.Errorf("%d wait", len(r.signals))
	}
}

// A peer that knows no signals is called all the same, once in a while.
func TestKnockThatNobodyAnswers(t *testing.T) {
	p := newPair(t, []Carrier{TLS}, func(a, _ *Config) { a.KeepAlive = time.Hour })
	udp, err := hostNetwork{}.ListenUDP("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for _, want := range []bool{true, false} {
		if err := p.toB.knock(ctx, udp, udp.LocalAddr().(*net.UDPAddr)); (err == nil) != want || !want && !isSilence(err) {
			t.Errorf("worth a call: %v, but %v", want, err)
		}
	}
}
