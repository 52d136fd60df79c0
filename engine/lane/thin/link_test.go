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

// A link connects two Ends, and drives them as a lane does.
type link struct {
	t      fataler
	now    time.Duration
	delay  time.Duration // delay is the one-way delay.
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
	fate func(Datagram) []time.Duration // fate returns the extra delay of each copy of a datagram, or none for a loss.
	lag  func() time.Duration           // lag returns the extra delay of a write to the stream.

	frames    [][]byte        // frames holds the frames that were written.
	awaited   uint64          // awaited is the number of the last frame that awaits an acknowledgement.
	arrived   []time.Duration // arrived holds the time at which each of the peer's frames was decoded.
	heard     uint64          // heard counts the frames that the peer has acknowledged.
	reportAt  time.Duration   // reportAt is when frames from the stream must be acknowledged.
	held      []byte
	streamEnd time.Duration   // streamEnd is when the last write to the stream arrives.
	writes    int             // writes counts the writes to the stream.
	datagrams int             // datagrams counts those sent, including repeats.
	highest   map[bool]uint64 // highest holds the last number of a repeat and that of a first datagram.
}

func newLink(t fataler, delay time.Duration, cfg Config) *link {
	l := &link{t: t, delay: delay}
	cfg.RTT = func() time.Duration { return 2 * delay }
	one := func() *side {
		return &side{End: New(cfg), link: l, highest: map[bool]uint64{}, reportAt: never, fate: lose(), lag: func() time.Duration { return 0 }}
	}
	l.a, l.b = one(), one()
	l.a.peer, l.b.peer = l.b, l.a
	return l
}

// lose returns a fate that drops the datagrams with these numbers.
func lose(numbers ...uint64) func(Datagram) []time.Duration {
	return func(d Datagram) []time.Duration {
		if slices.Contains(numbers, d.Number) {
			return nil
		}
		return []time.Duration{0}
	}
}

// loseOnce is like lose, but lets the repeats pass.
func loseOnce(numbers ...uint64) func(Datagram) []time.Duration {
	return func(d Datagram) []time.Duration {
		if d.Flags&flagRepeat != 0 {
			return []time.Duration{0}
		}
		return lose(numbers...)(d)
	}
}

func loseAll(Datagram) []time.Duration { return nil }

// report is the payload size of a frame without packets. Each further byte stands for one packet.
const report = 8

// write writes a frame with a payload of size bytes, and reports whether it travelled as a datagram. The
// frame's digest holds its number, and its control field holds the number of decoded frames.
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
		isRepeat := d.Flags&flagRepeat != 0
		if d.Number <= s.highest[isRepeat] {
			l.t.Fatalf("datagram %d with flags %#x follows %v", d.Number, d.Flags, s.highest)
		}
		s.highest[isRepeat] = d.Number
		s.datagrams++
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

// timers returns the events that the side has scheduled.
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

// run advances the time by d.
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
