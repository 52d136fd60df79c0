package transfer

import (
	"bytes"
	"context"
	"crypto/sha512"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/netem"
	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
)

const (
	ms          = time.Millisecond
	testHeaders = 28
)

// An end is a Stream with a model of its QUIC connection and of the link towards its peer. The
// model of QUIC takes the link's delay, and loses or queues packets only at a shared bottleneck.
type end struct {
	*Stream
	peer  *end
	acked chan struct{}

	mu        sync.Mutex
	link      netem.Link
	datagrams *netem.Line
	stream    *netem.Line
	// fault, if set, returns the extra delay of each copy of a datagram.
	fault     func(packet []byte) []time.Duration
	shared    bottleneck // shared, if set, lies before the link.
	estimator congestion.Estimator
	dropped   map[int64]bool // dropped holds the numbers of QUIC packets that the bottleneck dropped.
	reno      float64        // reno is QUIC's congestion window in packets. It applies only with shared.
	halved    int64          // halved is the number of the last packet before it was reduced.
	unacked   int
	unsent    []*streamPacket
	inOrder   []*streamPacket // inOrder holds the QUIC packets that the peer's stream has not yet taken.
	packets   int64
	sent      [Receipt + 1]int // sent counts the IP bytes of each kind.
	streamed  int              // streamed counts the bytes written to the QUIC stream.
	overflows int              // overflows counts the datagrams for which the link's queue had no room.
	waits     []time.Duration  // waits has the time of each chunk in the link's queue.

	unread   []byte
	finished bool
	deadline time.Time
	readable chan struct{}
}

// newPair returns two connected ends that have measured the path. It runs in a synctest bubble.
func newPair(t *testing.T, forward, back netem.Link, seed uint64) (a, b *end) {
	ctx, cancel := context.WithCancel(context.Background())
	session := datagram.Session{Export: func(label string, context []byte, n int) ([]byte, error) {
		sum := sha512.Sum512(fmt.Append(nil, label, context))
		return sum[:n], nil
	}}
	newEnd := func(link netem.Link, initiator bool) *end {
		seed++
		e := &end{
			link: link, reno: 32, dropped: map[int64]bool{}, acked: make(chan struct{}, 1), readable: make(chan struct{}, 1),
			datagrams: netem.NewLine(ctx, rand.New(rand.NewPCG(seed, 0)), 1<<13),
			stream:    netem.NewLine(ctx, rand.New(rand.NewPCG(seed, 1)), 1<<13),
		}
		e.Stream = New(Config{Stream: quicModel{e}, Path: e, Session: session, Initiator: initiator, Headers: testHeaders, Send: e.send})
		return e
	}
	a, b = newEnd(forward, true), newEnd(back, false)
	a.peer, b.peer = b, a
	t.Cleanup(func() {
		a.Abort()
		b.Abort()
		time.Sleep(time.Minute)
		cancel()
	})
	for _, e := range []*end{a, b} {
		e.carry(0, func() {})
	}
	time.Sleep(time.Second + forward.RTT() + back.RTT())
	return a, b
}

func (e *end) locked(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (e *end) send(datagrams []byte, k Kind) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for packet := range slices.Chunk(bytes.Clone(datagrams), socket.MaxPayload) {
		size, delays := len(packet)+testHeaders, []time.Duration{0}
		e.sent[k] += size
		if e.fault != nil {
			delays = e.fault(packet)
		}
		link, ok := e.pass(size)
		if !ok {
			continue
		}
		trip, err := e.datagrams.Send(link, size, func() {
			for _, d := range delays {
				if d == 0 {
					e.peer.Receive(packet)
				} else {
					time.AfterFunc(d, func() { e.peer.Receive(packet) })
				}
			}
		})
		if err == netem.ErrFull {
			e.overflows++
		}
		if err == nil && k != Receipt {
			e.waits = append(e.waits, trip-e.link.Delay-e.link.TransmissionTime(size))
		}
	}
}

// pass returns the link with the delay of the shared bottleneck, and reports whether a packet gets through.
func (e *end) pass(size int) (link netem.Link, ok bool) {
	if e.shared == nil {
		return e.link, true
	}
	wait, ok := e.shared(size)
	link = e.link
	link.Delay += wait
	return link, ok
}

// A streamPacket is a QUIC packet's content. Its function runs at the peer, after those of all earlier packets.
type streamPacket struct {
	size    int
	arrive  func()
	arrived bool
}

// carry sends a QUIC packet, which is acknowledged when it has arrived.
func (e *end) carry(size int, arrive func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := &streamPacket{size: size, arrive: arrive}
	e.inOrder, e.unsent = append(e.inOrder, p), append(e.unsent, p)
	e.flush()
}

// flush sends as many QUIC packets as NewReno allows. The caller holds mu.
func (e *end) flush() {
	for len(e.unsent) > 0 && (e.shared == nil || e.unacked < int(e.reno)) {
		e.unacked++
		e.transmit(e.unsent[0])
		e.unsent = e.unsent[1:]
	}
}

// deliver passes on the packets that are complete once p has arrived.
func (e *end) deliver(p *streamPacket) {
	var ready []*streamPacket
	e.locked(func() {
		p.arrived = true
		for len(e.inOrder) > 0 && e.inOrder[0].arrived {
			ready, e.inOrder = append(ready, e.inOrder[0]), e.inOrder[1:]
		}
	})
	for _, p := range ready {
		e.peer.locked(p.arrive)
	}
	notify(e.peer.readable)
}

// transmit sends p, and repeats it after a timeout if it is dropped. The caller holds mu.
func (e *end) transmit(p *streamPacket) {
	size := p.size
	e.packets++
	number := e.packets
	e.streamed += size
	e.estimator.Sent(time.Now(), congestion.Packet{Number: number, Size: size + 60})
	link, ok := e.pass(size + 60)
	if !ok {
		e.dropped[number] = true
		if number > e.halved {
			e.reno, e.halved = max(min(e.reno, float64(e.unacked))/2, 2), e.packets+int64(e.unacked)
		}
		time.AfterFunc(e.estimator.Path().Timeout(), func() { e.locked(func() { e.transmit(p) }) })
		return
	}
	_, _ = e.stream.Send(netem.Link{Delay: link.Delay}, size, func() {
		e.deliver(p)
		e.peer.locked(func() {
			_, _ = e.peer.stream.Send(netem.Link{Delay: e.peer.link.Delay + e.peer.link.TransmissionTime(55)}, 0, func() {
				e.locked(func() {
					e.estimator.Acked(time.Now(), congestion.Ack{Largest: number, Covers: func(n int64) bool { return !e.dropped[n] }})
					e.unacked--
					if e.shared != nil && e.unacked >= int(e.reno)-1 {
						e.reno += 1 / e.reno
					}
					e.flush()
				})
				notify(e.acked)
			})
		})
	})
}

func (e *end) Estimates() (p congestion.Path, quicWindow int) {
	e.locked(func() { p, quicWindow = e.estimator.Path(), int(e.reno)*socket.MaxPayload })
	return p, quicWindow
}

func (e *end) AckedSince(t time.Time) (acked bool) {
	e.locked(func() { acked = !e.estimator.Confirmed().Before(t) })
	return acked
}

func (e *end) RecordDatagram(now time.Time, size int) (f congestion.SentDatagram) {
	e.locked(func() { f = e.estimator.RecordDatagram(now, size) })
	return f
}

func (e *end) RecordDelivery(now time.Time, d congestion.Delivery) {
	e.locked(func() { e.estimator.RecordDelivery(now, d) })
	notify(e.acked)
}

// close ends the stream after the data already written.
func (e *end) close() { e.Close(func() { e.carry(0, func() { e.peer.finished = true }) }) }

// writeFrames writes b as a lane does, in frames of 25 ms while the window has room.
func (e *end) writeFrames(b []byte) error {
	for len(b) > 0 {
		p, _ := e.Estimates()
		var backlog bool
		e.locked(func() { backlog = len(e.unsent) > 0 })
		if p.InFlight >= p.Window || backlog {
			<-e.acked
			continue
		}
		n, err := e.Write(b[:min(len(b), max(min(p.Window-p.InFlight, p.Window*int(25*ms)/int(p.RTT)), 1500))])
		b = b[n:]
		if err != nil {
			return err
		}
	}
	return nil
}

type quicModel struct{ *end }

func (q quicModel) Write(p []byte) (int, error) {
	for b := range slices.Chunk(bytes.Clone(p), maxChunk) {
		q.carry(len(b), func() { q.peer.unread = append(q.peer.unread, b...) })
	}
	return len(p), nil
}

// TryWriteAll has the flow control of a small window.
func (q quicModel) TryWriteAll(p []byte) error {
	var unread int
	q.peer.locked(func() { unread = len(q.peer.unread) })
	if unread > 64<<10 {
		return quic.ErrWouldBlock
	}
	_, err := q.Write(p)
	return err
}

func (q quicModel) Read(p []byte) (int, error) {
	for {
		q.mu.Lock()
		n, finished, deadline := 0, q.finished, q.deadline
		expired := !deadline.IsZero() && !time.Now().Before(deadline)
		if !expired {
			n = copy(p, q.unread)
			q.unread = q.unread[n:]
		}
		q.mu.Unlock()
		switch {
		case expired:
			return 0, os.ErrDeadlineExceeded
		case n > 0:
			return n, nil
		case finished:
			return 0, io.EOF
		}
		var timeout <-chan time.Time
		if !deadline.IsZero() {
			timeout = time.After(time.Until(deadline))
		}
		select {
		case <-q.readable:
		case <-timeout:
		}
	}
}

func (q quicModel) SetReadDeadline(t time.Time) error {
	q.locked(func() { q.deadline = t })
	notify(q.readable)
	return nil
}

func (quicModel) SetWriteDeadline(time.Time) error { return nil }

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// expect reads in the background. The function that it returns waits until want has arrived.
func (e *end) expect(t *testing.T, want []byte) (wait func()) {
	var reading sync.WaitGroup
	reading.Go(func() {
		_ = e.SetReadDeadline(time.Now().Add(time.Hour))
		got := make([]byte, len(want))
		if n, err := io.ReadFull(e, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d of %d bytes, equal: %v, error: %v", n, len(want), bytes.Equal(got, want), err)
		}
	})
	return reading.Wait
}
