package stream

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/internal/base/connmem"
)

const ms = time.Millisecond

var (
	prompt = Delivery{Kind: Reply}
	server = netip.MustParseAddrPort("10.2.0.10:1883")
)

func keyOf(port uint16) Key {
	return Key{Local: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.7"), port), Remote: server}
}

// A frame is what a lane carries: segments in order, and the number of frames decoded.
type frame struct {
	segments [][]byte
	acked    uint64
	asks     bool
}

// An end is a session with its half of a lane.
type end struct {
	*Session
	budget           Budget
	written, decoded uint64
	asked            bool    // asked is set until the peer's request has been answered.
	inbox            []frame // inbox holds the frames that are on their way to this end.
	accepted         []*Stream
	lostKeys         []Key // lostKeys has the connections that the peer has reported as lost.
	forbid           bool
}

// A pair is two sessions and a lane that the test drives by hand.
type pair struct {
	t         testing.TB
	now       time.Duration
	site, hub *end
}

func newPair(t testing.TB) *pair {
	p := &pair{t: t, now: time.Second, site: new(end), hub: new(end)}
	for _, e := range []*end{p.site, p.hub} {
		e.budget.SetLimit(1 << 40)
		e.budget.Pool = new(connmem.Pool)
		e.budget.Pool.SetLimit(1 << 40)
		e.Session = NewSession(&e.budget, 5*ms)
	}
	p.newEpoch()
	return p
}

func (p *pair) other(e *end) *end {
	if e == p.site {
		return p.hub
	}
	return p.site
}

// newEpoch loses all frames that are on their way.
func (p *pair) newEpoch() {
	for _, e := range []*end{p.site, p.hub} {
		e.written, e.decoded, e.inbox, e.asked = 0, 0, nil, false
		e.Resume(p.now)
	}
}

// send writes a frame with at most the given number of segments. It assumes compression to a tenth of their size.
func (p *pair) send(e *end, segments int, sparseOnly bool) frame {
	e.written++
	f, size := frame{acked: e.decoded}, 0
	for range segments {
		b := e.Next(nil, p.now, e.written, sparseOnly)
		if b == nil {
			break
		}
		f.segments, size = append(f.segments, b), size+len(b)-40
	}
	// The codec keeps the order of each flow, but not that between flows.
	slices.SortStableFunc(f.segments, func(a, b []byte) int { return bytes.Compare(b[20:24], a[20:24]) })
	f.asks, e.asked = e.Flushed(p.now, e.written, size/10, e.asked), false
	p.other(e).inbox = append(p.other(e).inbox, f)
	return f
}

// receive decodes the next frame, if there is one.
func (p *pair) receive(e *end) bool {
	if len(e.inbox) == 0 {
		return false
	}
	f := e.inbox[0]
	e.inbox, e.asked = e.inbox[1:], e.asked || f.asks
	e.decoded++
	e.Heard(p.now, f.acked, 100*ms)
	for _, b := range f.segments {
		var g Segment
		if !g.Parse(b) {
			p.t.Fatalf("not a segment: %x", b)
		}
		if g.IsLost() {
			e.lostKeys = append(e.lostKeys, g.Key)
		}
		s, err := e.Receive(p.now, &g, !e.forbid)
		if err != nil {
			p.t.Fatal(err)
		}
		if s != nil {
			e.accepted = append(e.accepted, s)
		}
	}
	return true
}

// pass sends everything that one end has, and delivers it.
func (p *pair) pass(e *end) frame {
	f := p.send(e, 1<<20, false)
	for p.receive(p.other(e)) {
	}
	return f
}

// settle exchanges frames until nothing is left to send or acknowledge.
func (p *pair) settle() {
	for range 3 {
		p.pass(p.site)
		p.pass(p.hub)
	}
}

// connect returns both ends of a new stream.
func (p *pair) connect(port uint16) (client, server *Stream) {
	p.t.Helper()
	client, err := p.site.Open(p.now, keyOf(port), prompt)
	if err != nil {
		p.t.Fatal(err)
	}
	p.settle()
	return client, p.hub.accepted[len(p.hub.accepted)-1]
}

// read consumes everything that a stream has, and returns the error that follows it.
func (p *pair) read(s *Stream) (string, error) {
	b, _ := s.Peek()
	text := string(b)
	s.Consume(p.now, len(b))
	_, err := s.Peek()
	return text, err
}

func (p *pair) wantRead(s *Stream, want string, wantErr error) {
	p.t.Helper()
	if got, err := p.read(s); got != want || err != wantErr {
		p.t.Fatalf("read %.40q, %v; want %.40q, %v", got, err, want, wantErr)
	}
}

func (p *pair) wantNothingHeld() {
	p.t.Helper()
	for _, e := range []*end{p.site, p.hub} {
		if e.Len() != 0 || e.Session.accepted != 0 || e.budget.Used() != 0 || e.budget.Pool.Used() != 0 || !e.Settled() {
			p.t.Fatalf("%d streams, %d accepted, %d bytes reserved, settled: %v", e.Len(), e.Session.accepted, e.budget.Used(), e.Settled())
		}
	}
}
