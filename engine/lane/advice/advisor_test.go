package advice

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/split/estimate"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/linksize"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// The estimates are compared with real savings in tools/simulate. These tests cover when advice is given.

// A site sends frames to an Advisor, and counts them as the link would.
type site struct {
	*Advisor
	link  Link
	now   time.Duration
	bytes uint64
}

func newSite(split bool) *site {
	s := &site{link: Link{Thin: true, Split: split}}
	s.Advisor = New(NewRules(builtin.Registry()), func() uint64 { return s.bytes })
	return s
}

func (s *site) frame(d tunnel.Direction, f Frame) {
	f.Size = 10
	s.Add(s.now, d, f, s.link)
	s.bytes += 10 + linksize.ThinOverhead
}

// publish sends a message at each interval. In packet mode, an ACK answers it.
func (s *site) publish(every, length time.Duration) {
	for end := s.now + length; s.now < end; s.now += every {
		s.frame(tunnel.Received, Frame{kind: stream.OneWay, parsed: true})
		if !s.link.Split {
			s.frame(tunnel.Sent, Frame{parsed: true})
		}
	}
}

func (s *site) advises(t *testing.T, when string, want ...string) {
	t.Helper()
	var got []string
	for _, a := range s.Advice(s.now) {
		got = append(got, a.Setting+" "+a.Where)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", when, got, want)
	}
}

func TestAdviceNeedsEvidence(t *testing.T) {
	s := newSite(false)
	s.publish(time.Second, minPeriod-time.Second)
	s.advises(t, "too early")
	s.publish(time.Second, time.Second)
	s.advises(t, "in time", "split both", "window peer")
	s.bytes = minBytes - 1
	s.advises(t, "too few bytes")
	s.bytes = minBytes
	s.advises(t, "enough bytes", "split both", "window peer")
	s.bytes = 1e6
	s.advises(t, "beside a download")
}

func TestAdviceEndsOnceItIsFollowed(t *testing.T) {
	s := newSite(false)
	s.publish(time.Second, time.Hour)
	s.link.Split = true
	s.publish(time.Second, minPeriod)
	s.advises(t, "in split mode", "window peer")
	// The frames of a site with the advised window may arrive a little less than that apart.
	s.publish(Window-200*time.Millisecond, 2*generation+time.Minute)
	s.advises(t, "with a window")
	s.publish(time.Second, generation)
	s.advises(t, "without it again", "window peer")
	s.Restart()
	s.advises(t, "after a restart of the peer")
}

func TestNoAdviceForWhatSplitModeLeavesAlone(t *testing.T) {
	for name, f := range map[string]Frame{"verbatim": {}, "not split": {kind: stream.OneWay, parsed: true, hostTCP: true}} {
		s := newSite(f.hostTCP)
		for ; s.now <= minPeriod; s.now += time.Second {
			s.frame(tunnel.Received, f)
		}
		s.advises(t, name)
	}
}

// Over TCP, a PUBACK that packet mode holds back misses the kernel's delayed ACK, which split mode then saves too.
func TestSplitModeSavesTheAckBeforeAHeldReply(t *testing.T) {
	const size = 10
	tcp := estimate.TransportOf(tunnel.TLS)
	frame := size + tcp.Overhead
	for delay, wantAcks := range map[time.Duration]int{
		replyWait + tcp.AckDelay - time.Millisecond: 1,
		replyWait + tcp.AckDelay:                    2, // The broker itself is too slow.
	} {
		s := newSite(false)
		s.link = Link{Stream: tcp, Reliable: true, ReportDelay: time.Second}
		s.frame(tunnel.Received, Frame{kind: stream.Request, parsed: true})
		s.now += delay
		s.frame(tunnel.Sent, Frame{kind: stream.Reply, hasReply: true, parsed: true})
		if got, want := int(s.models[split].bytes), 2*frame+wantAcks*tcp.Ack; got != want {
			t.Errorf("with a reply after %v, split mode would take %d bytes, want %d", delay, got, want)
		}
	}
}

func TestRules(t *testing.T) {
	registry := builtin.Registry()
	tcp := func(flags uint8, payload []byte) []byte {
		return codectest.Segment{Flags: parsers.FlagACK | flags, Payload: payload}.Packet()
	}
	for name, test := range map[string]struct {
		packet    []byte
		decrypted bool
		want      stream.Kind
	}{
		"ACK":       {tcp(0, nil), false, 0},
		"ping":      {tcp(0, []byte{pingReq, 0}), false, 0},
		"QoS 0":     {tcp(0, codectest.Publish("a", "1", 0)), false, stream.OneWay},
		"QoS 1":     {tcp(0, codectest.Publish("a", "1", 1)), false, stream.Request},
		"PUBACK":    {tcp(0, []byte{0x40, 2, 0, 1}), false, stream.Reply},
		"FIN":       {tcp(parsers.FlagFIN, nil), false, stream.Reply},
		"decrypted": {tcp(0, codectest.Publish("a", "1", 0)), true, stream.Reply},
		"UDP":       {codectest.UDP(), false, stream.Request},
	} {
		var seg parsers.Segment
		if err := new(parsers.Decoder).Decode(test.packet, &seg); err != nil {
			t.Fatal(err)
		}
		var f Frame
		NewRules(registry).Add(&f, &seg, seg.Payload(), new(parsers.Stream).Scan(registry, &seg, nil), test.decrypted)
		if f.kind != test.want {
			t.Errorf("%s: kind %d, want %d", name, f.kind, test.want)
		}
	}
}

func TestFrameDoesNotAllocate(t *testing.T) {
	s := newSite(false)
	if n := testing.AllocsPerRun(100, func() { s.publish(time.Minute, time.Minute) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkFrame(b *testing.B) {
	for s := newSite(true); b.Loop(); {
		s.publish(time.Second, time.Second)
	}
}

// send sends a message at each interval, and returns for how long there was advice.
func (s *site) send(every, length time.Duration) (advised time.Duration) {
	for end := s.now + length; s.now < end; s.now += every {
		s.frame(tunnel.Received, Frame{kind: stream.OneWay, parsed: true})
		if len(s.Advice(s.now)) > 0 {
			advised += every
		}
	}
	return advised
}

func TestAdviceOutlastsTheLullBetweenReports(t *testing.T) {
	s := newSite(true)
	for cycle := range 20 {
		s.send(300*time.Millisecond, time.Minute)
		if advised := s.send(30*time.Second, 14*time.Minute); cycle > 0 && advised < 14*time.Minute {
			t.Fatalf("cycle %d had advice for %v", cycle, advised)
		}
	}
}

func TestAdviceOnWindowsNamesLateRequests(t *testing.T) {
	s := newSite(true)
	s.publish(time.Second, minPeriod)
	for _, text := range []string{s.Advice(s.now)[0].Text, confirmCondition()} {
		if !strings.Contains(text, "also a request at QoS 0") || !strings.Contains(text, "split.urgent") {
			t.Errorf("got %q, want a caution that names requests and split.urgent", text)
		}
	}
}
