//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"

	"sheaf/e2e/internal/lab"
	"sheaf/tunnel"
)

// A handshakeFlood is a flood of unauthenticated connections to a gateway's port. It lasts at most two minutes.
type handshakeFlood struct {
	To      netip.AddrPort
	First   netip.Addr // First is the first source address.
	Sources int
	Idle    int  // Idle is the number of silent TCP connections, which reopen at up to 1,000 per second.
	Spoofed bool // Spoofed ignores all QUIC replies, including Retry.
	Garbled bool // Garbled corrupts the QUIC packets, so that decryption fails.
}

// floodRate is the number of QUIC handshakes per second if Idle is zero.
const floodRate = 400

// floodHandshakes runs a flood and returns its rate of connection attempts per second.
func floodHandshakes(s handshakeFlood) (float64, error) {
	begin := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), 2*lab.HangGuard)
	defer cancel()
	var calls atomic.Int64
	for i := range s.Idle {
		time.AfterFunc(time.Duration(i)*time.Millisecond, func() {
			for again := time.Tick(time.Duration(s.Idle) * time.Millisecond); ctx.Err() == nil; <-again {
				calls.Add(1)
				if c, err := lab.DialerFrom(lab.AddressAfter(s.First, i%s.Sources)).Dial("tcp", s.To.String()); err == nil {
					_, _ = c.Read(make([]byte, 1))
					c.Close()
				}
			}
		})
	}
	go func() {
		for i := 0; s.Idle == 0 && ctx.Err() == nil; i++ {
			lab.SleepUntil(begin.Add(time.Duration(i) * time.Second / floodRate))
			if udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: lab.AddressAfter(s.First, i%s.Sources).AsSlice()}); err == nil {
				calls.Add(1)
				go retryOnlyConn{udp, &s}.handshake()
			}
		}
	}()
	time.Sleep(time.Second) // Let the flood fill all handshake slots.
	lab.SignalReady()
	lab.AwaitFinish()
	return float64(calls.Load()) / time.Since(begin).Seconds(), nil
}

// A retryOnlyConn socket drops all incoming packets except Retry, so its handshake never completes.
type retryOnlyConn struct {
	net.PacketConn
	*handshakeFlood
}

func (d retryOnlyConn) handshake() {
	defer d.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 150*time.Millisecond)
	defer cancel()
	conf := &tls.Config{NextProtos: []string{"sheaf/1"}, CurvePreferences: []tls.CurveID{tls.X25519}}
	_, _ = quic.Dial(ctx, d, net.UDPAddrFromAddrPort(d.To), conf, nil)
}

func (d retryOnlyConn) ReadFrom(b []byte) (int, net.Addr, error) {
	const retry = 0xf0 // RFC 9000 section 17.2.5
	for {
		if n, from, err := d.PacketConn.ReadFrom(b); err != nil || b[0]&retry == retry && !d.Spoofed {
			return n, from, err
		}
	}
}

func (d retryOnlyConn) WriteTo(b []byte, to net.Addr) (int, error) {
	if d.Garbled {
		b = slices.Clone(b)
		b[len(b)-1]++
	}
	return d.PacketConn.WriteTo(b, to)
}

// firstDials describes peers that connect for the first time, at a rate of 50 per second.
type firstDials struct {
	Endpoint, Fingerprint string
	Calls                 []firstDial
}

type firstDial struct {
	Key      string // a path
	From     netip.Addr
	Carriers []tunnel.Carrier
}

// dialFirst returns each peer's time until the gateway first sent data on a lane, or lab.HangGuard if it never
// did.
func dialFirst(a firstDials) ([]time.Duration, error) {
	f, err := tunnel.ParseFingerprint(a.Fingerprint)
	if err != nil {
		return nil, err
	}
	lab.SignalReady()
	took := slices.Repeat([]time.Duration{lab.HangGuard}, len(a.Calls))
	var all sync.WaitGroup
	defer all.Wait()
	for i, c := range a.Calls {
		key, err := tunnel.LoadKey(c.Key)
		if err != nil {
			return nil, err
		}
		t, err := tunnel.New(tunnel.Config{
			Key: key, Carriers: c.Carriers, Network: sourceNetwork{addr: c.From}, Logger: slog.New(slog.DiscardHandler),
			Peers: []tunnel.PeerConfig{{Name: "hub", Fingerprints: []tunnel.Fingerprint{f}, Endpoint: a.Endpoint}},
		})
		if err != nil {
			return nil, err
		}
		all.Go(func() {
			defer t.Close()
			begin := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), lab.HangGuard)
			defer cancel()
			if l, err := t.Peer("hub").Lane(ctx, tunnel.ClassMessages); err == nil {
				_ = l.SetReadDeadline(begin.Add(lab.HangGuard))
				if _, err := l.Read(make([]byte, 1)); err == nil {
					took[i] = time.Since(begin)
				}
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	return took, nil
}

// sourceNetwork is a tunnel.Network that only dials, from a fixed source address.
type sourceNetwork struct {
	tunnel.Network
	addr netip.Addr
}

func (sourceNetwork) PathMTU(net.Addr) int { return 0 }

func (n sourceNetwork) Source(net.Addr) netip.Addr { return n.addr }

func (n sourceNetwork) ListenUDP(network, _ string) (tunnel.UDPConn, error) {
	c, err := net.ListenUDP(network, &net.UDPAddr{IP: n.addr.AsSlice()})
	return sourceUDP{c}, err
}

func (n sourceNetwork) DialTCP(ctx context.Context, address string, _ int) (tunnel.TCPConn, error) {
	c, err := lab.DialerFrom(n.addr).DialContext(ctx, "tcp", address)
	tcp, _ := c.(*net.TCPConn)
	return sourceTCP{tcp}, err
}

type sourceUDP struct{ *net.UDPConn }

func (c sourceUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	return ipv4.NewPacketConn(c.UDPConn).ReadBatch(ms, flags)
}

type sourceTCP struct{ *net.TCPConn }

func (sourceTCP) Info() (tunnel.TCPInfo, bool) { return tunnel.TCPInfo{}, false }
