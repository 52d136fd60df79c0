package thin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"sheaf/engine/wire"
)

const ms = time.Millisecond

type fataler interface{ Fatalf(string, ...any) }

// A link is two Ends that are driven as an epoch drives them, and the way between them.
type link struct {
	t      fataler
	now    time.Duration
	delay  time.Duration // one way
	a, b   *side
	events []event
}

type event struct {
	at time.Duration
	do func()
}

type side struct {
	*End
	link *link
	peer *side
	fate func(Datagram) []time.Duration // how much later each copy of it arrives; none for a loss
	lag  func() time.Duration           // of a write to the stream

	frames    [][]byte        // written
	awaited   uint64          // number of the last that is
	arrived   []time.Duration // when each of the peer's was rebuilt
	heard     uint64          // how many the peer's frames have acknowledged
	reportAt  time.Duration   // for what came on the stream
	held      []byte
	streamEnd time.Duration // when the last write arrives
	writes    int           // to the stream
}

func newLink(t fataler, delay time.Duration, cfg Config) *link {
	l := &link{t: t, delay: delay}
	cfg.RTT = func() time.Duration { return 2 * delay }
	one := func() *side {
		return &side{End: New(cfg), link: l, reportAt: never, fate: lose(), lag: func() time.Duration { return 0 }}
	}
	l.a, l.b = one(), one()
	l.a.peer, l.b.peer = l.b, l.a
	return l
}

// lose is the fate that takes the datagrams of these numbers.
func lose(numbers ...uint64) func(Datagram) []time.Duration {
	return func(d Datagram) []time.Duration {
		if slices.Contains(numbers, d.Number) {
			return nil
		}
		return []time.Duration{0}
	}
}

func loseAll(Datagram) []time.Duration { return nil }

// report is the size of the payload of a frame without packets. Each byte more is a packet.
const report = 8

// write writes a frame whose datagram has a payload of size bytes, and tells whether it went
// in one. Its digest is its number, and its control field says what was rebuilt.
func (s *side) write(size int, asks bool) bool {
	control := binary.BigEndian.AppendUint32(nil, uint32(len(s.arrived)))
	f := wire.Frame{Digest: wire.Digest(len(s.frames)), Control: append(control, make([]byte, size-report)...)}
	if size > 100 {
		f.Control, f.Literals = control, make([]byte, size-report-2)
	}
	frame := wire.AppendFrame(nil, f)
	if s.cfg.Padded {
		frame = wire.Pad(frame, 0, 16)
	}
	s.frames, s.reportAt = append(s.frames, frame), never
	var out Output
	if s.Write(&out, s.link.now, frame, size-report, asks) {
		s.awaited = uint64(len(s.frames))
	}
	s.send(out)
	return len(out.Datagrams) > 0
}

func (s *side) send(out Output) {
	l := s.link
	for _, d := range out.Datagrams {
		for _, late := range s.fate(d) {
			l.events = append(l.events, event{l.now + l.delay + late, func() {
				s.peer.Receive(l.now, d)
				s.peer.drain()
			}})
		}
	}
	if len(out.Stream) == 0 {
		return
	}
	s.writes++
	for piece := range slices.Chunk(out.Stream, len(out.Stream)/2+1) {
		s.streamEnd = max(s.streamEnd, l.now+l.delay+s.lag())
		l.events = append(l.events, event{s.streamEnd, func() { s.peer.read(piece) }})
	}
}

func (s *side) read(b []byte) {
	for s.held = append(s.held, b...); len(s.held) > 0; s.drain() {
		n, err := s.Skip(s.link.now, s.held)
		if n == 0 && err == nil {
			if _, n, err = wire.ParseFrame(s.held); err == nil && s.rebuild(s.held[:n]) {
				s.reportAt = min(s.reportAt, s.link.now+500*ms)
			}
		}
		if errors.Is(err, wire.ErrShort) {
			return
		}
		if err != nil {
			s.link.t.Fatalf("stream: %v", err)
		}
		s.held = s.held[n:]
	}
}

func (s *side) drain() {
	for {
		frame, err := s.Next()
		if err != nil {
			s.link.t.Fatalf("datagram: %v", err)
		}
		if frame == nil {
			return
		}
		s.rebuild(frame)
	}
}

func (s *side) rebuild(frame []byte) (packets bool) {
	if n := len(s.arrived); n == len(s.peer.frames) || !bytes.Equal(frame, s.peer.frames[n]) {
		s.link.t.Fatalf("in the place of frame %d comes %x", n+1, frame)
	}
	f, _, _ := wire.ParseFrame(frame)
	s.arrived, s.heard = append(s.arrived, s.link.now), uint64(binary.BigEndian.Uint32(f.Control))
	packets = len(f.Control)+len(f.Literals) > 4
	s.Rebuilt(s.link.now, packets, s.heard)
	return packets
}

// timers returns what a side is going to do by itself.
func (s *side) timers() []event {
	repair, _ := s.RepairAt()
	answer := s.reportAt
	if at, ok := s.AnswerAt(); ok {
		answer = min(answer, at)
	}
	return []event{{repair, func() {
		var out Output
		s.Repair(&out, s.link.now)
		s.send(out)
	}}, {answer, func() { s.write(report, false) }}}
}

// run lets time pass.
func (l *link) run(d time.Duration) {
	end := l.now + d
	for range 10_000 {
		all, first := slices.Concat(l.events, l.a.timers(), l.b.timers()), 0
		for i, e := range all {
			if e.at < all[first].at {
				first = i
			}
		}
		if all[first].at > end {
			l.now = end
			return
		}
		if first < len(l.events) {
			l.events = slices.Delete(l.events, first, first+1)
		}
		l.now = max(l.now, all[first].at)
		all[first].do()
	}
	l.t.Fatalf("no rest at %v", l.now)
}
