//go:build linux

package simulate

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/sites"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tunnel"
)

// A pingHost is a client or a broker of a protocol whose keepalives cross the link. It enforces its timeouts exactly.
type pingHost struct {
	login    []string      // login has the host's turns of the handshake.
	beat     func() string // beat returns what the host sends after each interval.
	interval time.Duration // interval is 0 if the host sends nothing of its own accord.
	answer   string        // answer is the reply to anything that arrives.
	// These limit the other host's silence, and the time until it answers a beat. Zero means no limit.
	idleTimeout, answerTimeout time.Duration
}

// serve returns the error that has ended the connection.
func (h pingHost) serve(conn net.Conn) error {
	after := func(d time.Duration) time.Time { return time.Now().Add(cmp.Or(d, day)) }
	beatAt, deadAt := after(h.interval), after(h.idleTimeout)
	for b := make([]byte, 4096); ; {
		conn.SetReadDeadline(slices.MinFunc([]time.Time{beatAt, deadAt}, time.Time.Compare))
		switch _, err := conn.Read(b); {
		case err == nil:
			deadAt = after(h.idleTimeout)
			io.WriteString(conn, h.answer)
		case time.Now().Before(beatAt) || !time.Now().Before(deadAt):
			return err
		default:
			beatAt = after(h.interval)
			io.WriteString(conn, h.beat())
			if h.answerTimeout > 0 {
				deadAt = after(h.answerTimeout)
			}
		}
	}
}

// A pingPair is a client and its broker.
type pingPair struct {
	port           uint16
	client, broker pingHost
}

// pingPairs has a constructor for each protocol. A client that publishes does so instead of sending keepalives.
var pingPairs = map[string]func(period time.Duration, publishes bool) pingPair{"amqp": amqpPair, "websocket": webSocketPair}

func amqpPair(period time.Duration, publishes bool) pingPair {
	tune := func(method byte) string {
		return string([]byte{1, 0, 0, 0, 0, 0, 12, 0, 10, 0, method, 7, 0xff, 0, 2, 0, 0, 0, byte(period / sec), 0xce})
	}
	const openOK = "\x01\x00\x00\x00\x00\x00\x05\x00\x0a\x00\x29\x00\xce"
	heartbeat := func() string { return "\x08\x00\x00\x00\x00\x00\x00\xce" }
	p := pingPair{
		port:   5672,
		client: pingHost{login: []string{"AMQP\x00\x00\x09\x01", tune(31)}, beat: heartbeat, interval: period / 2, idleTimeout: period},
		broker: pingHost{login: []string{tune(30), openOK}, beat: heartbeat, interval: period / 2, idleTimeout: 2 * period},
	}
	if publishes {
		p.client.beat = func() string { return "\x01\x00\x01\x00\x00\x00\x0a\x00\x3c\x00\x28\x00\x00\x00\x01k\x00\xce" }
	}
	return p
}

func webSocketPair(keepalive time.Duration, publishes bool) pingPair {
	const headers = "Upgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	frame := func(packet string) string {
		key := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0)).Uint32() // The virtual time is the seed.
		return string(parsers.Mask(binary.BigEndian.AppendUint32([]byte{0x82, 0x80 | byte(len(packet))}, key), []byte(packet), key, 0))
	}
	connect := "\x82\x8e\x00\x00\x00\x00\x10\x0c\x00\x04MQTT\x04\x02" + string([]byte{0, byte(keepalive / sec), 0, 0})
	p := pingPair{
		port:   9001,
		client: pingHost{login: []string{"GET / HTTP/1.1\r\n" + headers, connect}, interval: keepalive},
		broker: pingHost{login: []string{"HTTP/1.1 101 OK\r\n" + headers, "\x82\x04\x20\x02\x00\x00"}, idleTimeout: keepalive * 3 / 2},
	}
	packet := "\x30\x04\x00\x01tx"
	if !publishes {
		packet, p.broker.answer, p.client.answerTimeout = "\xc0\x00", "\x82\x02\xd0\x00", min(5*sec, keepalive)
	}
	p.client.beat = func() string { return frame(packet) }
	return p
}

// A pingSite is a site whose clients all behave alike.
type pingSite struct {
	pingPair
	clients        int
	window, length time.Duration

	// These are the results.
	bytes int
	lost  atomic.Int32
}

func (s *pingSite) plan(t *testing.T, rtt time.Duration) *plan {
	p := scripted(number(t, "SEED", 0), newLink(rtt, 10e6))
	p.profile, p.ownBroker, p.split, p.script = "metered", true, &config.Split{}, s.run
	p.configure = func(at *site, c *engine.Config) {
		if !at.isHub {
			c.Split = &config.Split{Window: optional(s.window), ConfirmWindow: optional(s.window)}
		}
	}
	return p
}

func (s *pingSite) run(w *world) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	listener := w.sites[1].hosts.listen(s.port, func(io.Closer) {})
	defer listener.Close()
	go s.accept(listener)
	w.sleepUntil(minute)
	before := read(w, &w.offered)
	for i := range s.clients {
		go func() {
			_, phase := math.Modf(float64(i) * math.Phi)
			time.Sleep(time.Duration(phase * float64(s.client.interval)))
			if err := s.runClient(ctx, w); err != nil && ctx.Err() == nil {
				s.lost.Add(1)
			}
		}()
	}
	time.Sleep(s.length)
	s.bytes = read(w, &w.offered) - before
}

// accept runs the broker. Here and in runClient, serve notices if the connection has failed during the login.
func (s *pingSite) accept(listener *tcpListener) {
	for {
		conn, err := listener.AcceptTCP()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			for i, turn := range s.broker.login {
				io.CopyN(io.Discard, conn, int64(len(s.client.login[i])))
				io.WriteString(conn, turn)
			}
			s.broker.serve(conn)
		}()
	}
}

func (s *pingSite) runClient(ctx context.Context, w *world) error {
	conn, err := w.sites[0].hosts.dial(ctx, netip.AddrPortFrom(hostAddr(1, false), s.port), 0)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for i, turn := range s.client.login {
		io.WriteString(conn, turn)
		io.CopyN(io.Discard, conn, int64(len(s.broker.login[i])))
	}
	return s.client.serve(conn)
}

// The keepalives of 30 idle clients share packets, and replay predicts what they cost.
func TestHeldPingsSharePackets(t *testing.T) {
	skipIfShort(t)
	const window = 4 * sec
	s := newSimulator(t)
	for name, newPair := range pingPairs {
		t.Run(name, func(t *testing.T) {
			codec, err := config.Lane(&engine.Config{Profile: "metered"}, builtin.Registry())
			must(err)
			r, err := replay.New(replay.Config{
				Lane:  codec,
				Link:  &replay.Link{Carrier: tunnel.QUIC, RTT: sites.RTT, Stall: new(engine.Config).StallTime(), Datagrams: true},
				Split: &replay.SplitConfig{Windows: []replay.SplitWindows{{Window: window, ConfirmWindow: window}}},
			})
			must(err)
			site := &pingSite{pingPair: newPair(30*sec, false), clients: 30, window: window, length: 10 * minute}
			p := site.plan(t, sites.RTT)
			p.plain, p.split = true, nil
			p.tap = func(at time.Duration, packet []byte) { must(r.Add(at, packet)) }
			s.check(t, p)
			must(r.Finish())
			plain, predicted := site.bytes, r.Report("", nil).Split[0].BytesWire
			s.check(t, site.plan(t, sites.RTT))
			t.Logf("%d bytes without sheaf, %d predicted, and %d sent", plain, predicted, site.bytes)
			atMost(t, "lost connections", float64(site.lost.Load()), 0)
			// The figure includes the logins, and these clients have no TLS that the site could remove.
			atMost(t, "share of the bill", float64(site.bytes)/float64(plain), 0.33)
			atMost(t, "replay's relative error", math.Abs(float64(predicted)/float64(site.bytes)-1), 0.1)
		})
	}
}

func TestLongWindowsKeepClientsConnected(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range []struct {
		period, rtt time.Duration
		loss        float64
	}{{sec, 100 * ms, 0}, {4 * sec, 600 * ms, 0}, {10 * sec, 100 * ms, 0.04}, {30 * sec, 600 * ms, 0.02}} {
		for name, newPair := range pingPairs {
			for _, publishes := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%v/publishes=%v", name, c.period, publishes), func(t *testing.T) {
					site := &pingSite{pingPair: newPair(c.period, publishes), clients: 5, window: 5 * minute, length: 20 * c.period}
					p := site.plan(t, c.rtt)
					p.link.Loss = c.loss
					s.check(t, p)
					atMost(t, "lost connections", float64(site.lost.Load()), 0)
				})
			}
		}
	}
}
