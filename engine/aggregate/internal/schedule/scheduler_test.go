package schedule

import (
	"cmp"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

const (
	us = time.Microsecond
	ms = time.Millisecond
)

// timed is a Scheduler with shorthands for tests.
type timed struct {
	*Scheduler
	t *testing.T
}

func defaults(t *testing.T) timed { return configured(t, Config{}) }

// configured replaces zero times by the usual defaults, and negative ones by zero.
func configured(t *testing.T, c Config) timed {
	or := func(d, def time.Duration) time.Duration { return max(cmp.Or(d, def), 0) }
	return timed{New(Config{
		Window: or(c.Window, 5*ms), Quiet: or(c.Quiet, ms), AckWait: or(c.AckWait, 100*ms), PingWait: or(c.PingWait, 100*ms),
		UrgentInterval: or(c.UrgentInterval, ms), Metered: c.Metered,
	}), t}
}

// traits describe a packet without its sequence number.
type traits struct {
	control, icmp, tcp, old, payload bool
	ack                              seqnum.Value
	message                          parsers.Class
}

func (s timed) ruleFor(at time.Duration, t traits, f *Flow) rule {
	p := Packet{ICMP: t.icmp, TCP: t.tcp, Ack: t.ack}
	if t.control {
		p.Flags = parsers.FlagSYN
	}
	if t.payload {
		p.Len, p.Classes = 1, p.Classes.With(t.message)
	}
	return s.classify(at, &p, f, t.old)
}

func (s timed) flushed(at time.Duration) { s.Flushed(at, 0, 0) }

// one returns a group for a message whose receivers are unknown.
func one() *Group { return &Group{payload: true} }

// set returns a group for a message whose topic last had n receivers.
func set(n int) *Group { return &Group{payload: true, expected: n} }

func (s timed) data(at time.Duration, g *Group) { s.add(at, rule{class: parsers.ClassData}, g) }
func (s timed) ack(at time.Duration, g *Group) {
	s.add(at, rule{class: parsers.ClassAck, limit: s.cfg.AckWait / thinDivisor}, g)
}
func (s timed) urgent(at time.Duration) {
	s.add(at, rule{class: parsers.ClassUrgent}, &Group{})
}
func (s timed) copies(n int, at time.Duration, g *Group) {
	for range n {
		s.data(at, g)
	}
}

// due checks when the frame is due, and why.
func (s timed) due(at time.Duration, why Reason) {
	s.t.Helper()
	if got, reason, ok := s.Deadline(); !ok || got != at || reason != why {
		s.t.Errorf("due at %v for %v (%v), expected at %v for %v", got, reason, ok, at, why)
	}
}

// goes is like due, and then flushes the frame.
func (s timed) goes(at time.Duration, why Reason) {
	s.t.Helper()
	s.due(at, why)
	s.flushed(at)
}

// class checks how a segment may wait.
func (s timed) class(at time.Duration, t traits, f *Flow, want parsers.Class) {
	s.t.Helper()
	if got := s.ruleFor(at, t, f).class; got != want {
		s.t.Errorf("%+v at %v has class %d, expected %d", t, at, got, want)
	}
}

// The example of the package comment.
func TestTimeline(t *testing.T) {
	s := defaults(t)
	message := set(100)
	s.data(0, message)
	s.due(5*ms, ReasonWindow)
	s.data(400*us, one())
	s.due(5*ms, ReasonWindow)
	s.copies(49, 1100*us, message)
	s.due(3100*us, ReasonQuiet)
	s.data(1200*us, message)
	s.due(3200*us, ReasonQuiet)
	s.copies(49, 2300*us, message)
	s.goes(2300*us, ReasonComplete)
	s.urgent(20 * ms)
	s.goes(20*ms, ReasonUrgent)
	s.urgent(20300 * us)
	s.due(21*ms, ReasonUrgent)
	s.data(20600*us, one())
	s.goes(21*ms, ReasonUrgent)
	s.urgent(21200 * us)
	s.goes(23*ms, ReasonUrgent)
	s.ack(40*ms, &Group{})
	s.due(65*ms, ReasonAck)
	message = one()
	s.data(50*ms, message)
	s.due(55*ms, ReasonWindow)
	s.data(50200*us, message)
	s.due(51200*us, ReasonQuiet)
	s.data(50700*us, message)
	s.goes(51700*us, ReasonQuiet)
}

func TestControlSegmentIsUrgent(t *testing.T) {
	s := defaults(t)
	s.class(0, traits{tcp: true, control: true}, &Flow{}, parsers.ClassUrgent)
	s.class(0, traits{tcp: true, control: true, payload: true, message: parsers.ClassData}, &Flow{}, parsers.ClassUrgent)
}

func TestICMPIsUrgent(t *testing.T) {
	s := defaults(t)
	s.class(0, traits{icmp: true, message: parsers.ClassAck}, &Flow{}, parsers.ClassUrgent)
	s.class(0, traits{icmp: true, payload: true, message: parsers.ClassData}, &Flow{}, parsers.ClassUrgent)
}

func TestMessageSaysHowItMayWait(t *testing.T) {
	s := defaults(t)
	for _, c := range []parsers.Class{parsers.ClassUrgent, parsers.ClassData, parsers.ClassAck} {
		s.class(0, traits{tcp: true, payload: true, message: c}, &Flow{}, c)
		s.class(0, traits{payload: true, message: c}, &Flow{}, c)
	}
}

func TestDatagramWithoutPayloadIsData(t *testing.T) {
	defaults(t).class(0, traits{message: parsers.ClassAck}, &Flow{}, parsers.ClassData)
}

func TestThinAckWaits(t *testing.T) {
	s := defaults(t)
	f := &Flow{}
	for i := range 5 { // each is for a message, and the only one in its frame
		f.acks = 0
		s.class(time.Duration(i)*ms, traits{tcp: true, message: parsers.ClassAck, ack: seqnum.Value(1 + 100*i)}, f, parsers.ClassAck)
	}
	s.ack(10*ms, &Group{})
	s.due(35*ms, ReasonAck)
	s.ack(20*ms, &Group{}) // the first counts
	s.due(35*ms, ReasonAck)
}

func TestBusyFlowsAcksAreData(t *testing.T) {
	s := defaults(t)
	bare := traits{tcp: true, message: parsers.ClassAck, ack: 1}
	f := &Flow{}
	for range 2 { // frames
		f.acks = 0
		for i := range 6 {
			want := parsers.ClassAck
			if i >= 3 {
				want = parsers.ClassData
			}
			s.class(0, bare, f, want)
		}
	}
	// Messages such as PUBACK count together with pure ACKs.
	puback := traits{tcp: true, payload: true, message: parsers.ClassAck}
	f = &Flow{acks: 2}
	s.class(ms, puback, f, parsers.ClassAck)
	s.class(ms, bare, f, parsers.ClassData)
	f = &Flow{acks: 3}
	s.class(ms, puback, f, parsers.ClassData)
}

func TestFullSizedAckIsData(t *testing.T) {
	s := defaults(t)
	for _, tt := range []struct {
		last, ack seqnum.Value
		want      parsers.Class
	}{
		{1000, 3400, parsers.ClassData},
		{1000, 3399, parsers.ClassAck},
		{1000, 1000, parsers.ClassAck},
		{1000, 999, parsers.ClassAck}, // came late
		{0, 2400, parsers.ClassAck},   // none before
		{1<<32 - 1000, 1400, parsers.ClassData},
		{1<<32 - 1000, 1399, parsers.ClassAck},
	} {
		f := &Flow{lastAck: tt.last}
		s.class(0, traits{tcp: true, ack: tt.ack}, f, tt.want)
		if f.lastAck != tt.ack {
			t.Errorf("%d was acknowledged last, %d is remembered", tt.ack, f.lastAck)
		}
	}
}

func TestFrequentAckMessagesAreData(t *testing.T) {
	s := defaults(t)
	puback := traits{tcp: true, payload: true, message: parsers.ClassAck}
	f := &Flow{}
	const thin = 100 * ms
	now := ms
	for _, tt := range []struct {
		after time.Duration
		want  parsers.Class
	}{
		{0, parsers.ClassAck}, // the first
		{thin, parsers.ClassAck},
		{thin - 1, parsers.ClassData},
		{thin, parsers.ClassAck},
		{ms, parsers.ClassData},
		{thin - 1, parsers.ClassData}, // from the last one, whatever it was
	} {
		now += tt.after
		f.acks = 0
		s.class(now, puback, f, tt.want)
	}
}

func TestNothingIsDueWhereNothingWaits(t *testing.T) {
	s := defaults(t)
	check := func() {
		t.Helper()
		if at, why, ok := s.Deadline(); ok {
			t.Errorf("due at %v for %v", at, why)
		}
	}
	check()
	s.copies(3, ms, set(3))
	s.urgent(ms)
	s.ack(ms, &Group{})
	s.Grew(0, true)
	s.flushed(2 * ms)
	check()
	if s.frame != (frame{}) {
		t.Errorf("a new frame begins with %+v", s.frame)
	}
}

func TestFullFrameGoesAtOnce(t *testing.T) {
	s := defaults(t)
	s.copies(2, 10*ms, set(3))
	s.data(11*ms, one())
	s.Grew(0, true)
	s.due(11*ms, ReasonFull)
	s = defaults(t)
	s.copies(3, 10*ms, set(3))
	s.urgent(10 * ms)
	s.Grew(0, true)
	s.due(10*ms, ReasonFull) // A full frame takes precedence over other reasons.
}

func TestUrgentGoesAtOnce(t *testing.T) {
	s := defaults(t)
	s.data(10*ms, one())
	s.ack(11*ms, &Group{})
	s.urgent(12 * ms)
	s.due(12*ms, ReasonUrgent)
	s.urgent(13 * ms) // the first counts
	s.due(12*ms, ReasonUrgent)
}

func TestSecondUrgentFrameWaitsAnInterval(t *testing.T) {
	for _, tt := range []struct{ after, due time.Duration }{
		{0, ms}, {ms - 1, ms}, {ms, ms}, {ms + 1, ms + 1}, {time.Second, time.Second},
	} {
		s := defaults(t)
		s.urgent(10 * ms)
		s.goes(10*ms, ReasonUrgent)
		s.urgent(10*ms + tt.after)
		s.due(10*ms+tt.due, ReasonUrgent)
	}
	s := defaults(t) // from when the frame went
	s.urgent(10 * ms)
	s.flushed(12 * ms)
	s.urgent(12*ms + us)
	s.due(13*ms, ReasonUrgent)
	s = defaults(t) // frames without an urgent segment do not count
	s.data(10*ms, one())
	s.goes(15*ms, ReasonWindow)
	s.urgent(15*ms + us)
	s.due(15*ms+us, ReasonUrgent)
}

func TestIntervalDoublesUpToHalfAWindow(t *testing.T) {
	for _, tt := range []struct {
		window, interval time.Duration
		want             []time.Duration
	}{
		{5 * ms, ms, []time.Duration{ms, 2 * ms, 2500 * us, 2500 * us}},
		{8 * ms, ms, []time.Duration{ms, 2 * ms, 4 * ms, 4 * ms}},
		{20 * ms, 3 * ms, []time.Duration{3 * ms, 6 * ms, 10 * ms, 10 * ms}},
		{4 * ms, 3 * ms, []time.Duration{3 * ms, 3 * ms, 3 * ms}}, // The interval never falls below UrgentInterval.
	} {
		s := defaults(t)
		s.cfg.Window, s.cfg.UrgentInterval = tt.window, tt.interval
		now := 10 * ms
		s.urgent(now)
		s.goes(now, ReasonUrgent)
		for _, apart := range tt.want {
			s.urgent(now + us)
			now += apart
			s.goes(now, ReasonUrgent)
		}
	}
}

func TestPauseEndsABurstOfUrgentFrames(t *testing.T) {
	for _, tt := range []struct{ pause, next time.Duration }{
		{7500*us - 1, 2500 * us}, {7500 * us, ms}, // the interval and a window
	} {
		s := defaults(t)
		now := 10 * ms
		for _, apart := range []time.Duration{0, ms, 2 * ms, 2500 * us} {
			now += apart
			s.urgent(now - min(apart, us))
			s.goes(now, ReasonUrgent)
		}
		s.urgent(now + tt.pause)
		now += tt.pause
		s.goes(now, ReasonUrgent)
		s.urgent(now + us)
		s.due(now+tt.next, ReasonUrgent)
	}
}

func TestUrgentWithinTheWindowOutlastsQuiet(t *testing.T) {
	for _, tt := range []struct {
		window, due time.Duration
		why         Reason
	}{
		{5 * ms, 14 * ms, ReasonUrgent},
		{4 * ms, 14 * ms, ReasonUrgent}, // as the window ends
		{4*ms - 1, 11 * ms, ReasonQuiet},
	} {
		s := defaults(t)
		s.cfg.Window, s.cfg.UrgentInterval = tt.window, 4*ms
		s.urgent(10 * ms)
		s.goes(10*ms, ReasonUrgent)
		s.copies(2, 10*ms, one())
		s.urgent(10 * ms)
		s.due(tt.due, tt.why)
	}
}

func TestWaitsAreFromArrival(t *testing.T) {
	s := defaults(t)
	check := func(now, all, longest time.Duration) {
		t.Helper()
		if a, l := s.Waits(now); a != all || l != longest {
			t.Errorf("waited %v, the longest %v, expected %v and %v", a, l, all, longest)
		}
	}
	check(10*ms, 0, 0) // a frame without packets
	for range 2 {
		s.data(11*ms, one())
		s.ack(12*ms, &Group{})
		s.urgent(15 * ms)
		check(15*ms, (4+3)*ms, 4*ms)
		check(17*ms, (6+5+2)*ms, 6*ms)
		s.flushed(17 * ms)
	}
}
