package schedule

import (
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// Each case is the segments of one flow behind its SYN, on a lane with many pings.
func TestRules(t *testing.T) {
	const second, minute = time.Second, time.Minute
	of := func(c parsers.Class) traits { return traits{tcp: true, payload: true, message: c} }
	bare := func(ack seqnum.Value) traits { return traits{tcp: true, ack: ack} }
	old := func(t traits) traits { t.old = true; return t }
	ping, pong, beat := of(parsers.ClassPing), of(parsers.ClassPong), of(parsers.ClassHeartbeat)
	message, puback := of(parsers.ClassData), of(parsers.ClassAck)

	waits := func(d time.Duration) rule { return rule{parsers.ClassPing, d, true} }
	trails := func(d time.Duration) rule { return rule{parsers.ClassPing, d, false} }
	rides := func(d time.Duration) rule { return rule{parsers.ClassAck, d, false} }
	urgent, data := rule{parsers.ClassUrgent, 0, true}, rule{parsers.ClassData, 0, true}
	answer, thin := rule{parsers.ClassPong, 5 * ms, false}, rides(25*ms)

	type steps []struct {
		after time.Duration
		is    traits
		want  rule
	}
	for name, tt := range map[string]struct {
		Config
		steps
	}{
		"a client": {Config{PingWait: second}, steps{
			{minute, ping, waits(second)}, {200 * ms, old(ping), waits(second)},
			{second, bare(2), trails(1950 * ms)}, {second, bare(2), trails(1950 * ms)},
			{0, bare(4), thin}, // of a message
		}},
		"its broker": {Config{}, steps{
			{minute, pong, answer}, {0, bare(0), trails(150 * ms)}, {0, old(pong), trails(150 * ms)},
			{18*second - 1, bare(0), trails(150 * ms)}, {1, bare(0), thin},
		}},
		"the longest answer": {Config{}, steps{{minute, ping, waits(100 * ms)}, {0, bare(64), trails(150 * ms)}}},
		"more than that":     {Config{}, steps{{minute, ping, waits(100 * ms)}, {0, bare(65), thin}}},
		"a message between":  {Config{}, steps{{minute, ping, waits(100 * ms)}, {0, message, data}, {0, bare(2), thin}}},
		"a twentieth":        {Config{}, steps{{second, ping, waits(50 * ms)}, {0, bare(2), trails(75 * ms)}}},
		"three seconds":      {Config{PingWait: time.Hour}, steps{{time.Hour, ping, waits(3 * second)}, {0, bare(2), trails(3 * second)}}},
		"turned off":         {Config{PingWait: -1}, steps{{minute, ping, urgent}, {0, bare(2), thin}, {minute, pong, urgent}}},
		"a flush": {Config{}, steps{
			{minute, message, data}, {100*ms - 1, ping, urgent}, {100 * ms, ping, waits(5 * ms)}, {ms, pong, urgent},
		}},
		"heartbeats":      {Config{}, steps{{minute, beat, waits(100 * ms)}, {0, message, data}, {0, beat, waits(25 * ms)}}},
		"their answer":    {Config{}, steps{{0, of(parsers.ClassEcho), rule{parsers.ClassPong, 25 * ms, false}}}},
		"TCP's keepalive": {Config{}, steps{{minute, old(bare(1)), trails(100 * ms)}, {second, old(bare(1)), trails(50 * ms)}}},
		"a steady interval": {Config{}, steps{
			{0, bare(1), thin}, {450 * ms, bare(2), thin}, {500 * ms, bare(3), rides(50 * ms)},
			{450*ms - 1, bare(4), thin}, {500 * ms, bare(5), thin},
		}},
		"two for each message": {Config{}, steps{
			{0, puback, thin}, {minute, puback, thin}, {minute, bare(1), rides(100 * ms)}, {ms, puback, rides(50 * ms)},
			{minute, puback, rides(50 * ms)}, {ms, puback, data},
		}},
		"any interval, metered": {Config{Metered: true}, steps{{0, bare(1), thin}, {minute, bare(2), rides(100 * ms)}, {50 * ms, bare(3), thin}}},
	} {
		s, f, now := configured(t, tt.Config), &Flow{}, second
		s.ruleFor(now, traits{tcp: true, control: true}, f)
		for i, step := range tt.steps {
			now += step.after
			f.acks, s.pingGaps = 0, gapPredictor{}
			if got := s.ruleFor(now, step.is, f); got != step.want {
				t.Errorf("%s, segment %d: %+v, expected %+v", name, i, got, step.want)
			}
		}
	}
}

func TestLonePingDoesNotWaitUntilItIsRepeated(t *testing.T) {
	for gap, want := range map[time.Duration]time.Duration{1950 * ms: time.Second, 1950*ms + us: 100 * ms} {
		s := configured(t, Config{PingWait: time.Second})
		ping := traits{tcp: true, payload: true, message: parsers.ClassPing}
		f := &Flow{payloadAt: 1}
		first := s.ruleFor(time.Minute, ping, f)
		s.ruleFor(time.Minute+gap, ping, &Flow{payloadAt: 1})
		if next := s.ruleFor(2*time.Minute, ping, f); first.limit != 100*ms || next.limit != want {
			t.Errorf("%v before another's, pings wait %v and then %v", gap, first.limit, next.limit)
		}
	}
}

func TestMostUrgentClassApplies(t *testing.T) {
	const data, ack, ping = parsers.ClassData, parsers.ClassAck, parsers.ClassPing
	for _, c := range []struct{ a, b, want parsers.Class }{
		{ping, ping, ping}, {data, ack, data}, {data, ping, parsers.ClassUrgent}, {ack, parsers.ClassHeartbeat, ack},
	} {
		if got := Classes(0).With(c.a).With(c.b).mostUrgent(); got != c.want {
			t.Errorf("classes %d and %d give %d, want %d", c.a, c.b, got, c.want)
		}
	}
}

func TestRetransmissionsAreRecognised(t *testing.T) {
	var f Flow
	for i, c := range []struct {
		Packet
		old bool
	}{
		{Packet{Seq: 1<<32 - 5, Len: 10}, false},
		{Packet{Seq: 1<<32 - 5, Len: 10}, true},
		{Packet{Seq: 4}, true},
		{Packet{Seq: 5}, false},
		{Packet{Seq: 1, Flags: parsers.FlagSYN}, false},
	} {
		if old := f.advance(&c.Packet); old != c.old {
			t.Errorf("segment %d: old is %v", i, old)
		}
	}
}

func TestAcksAreCountedPerFrame(t *testing.T) {
	s := defaults(t)
	var f Flow
	for range 2 {
		for range busyAcks - 1 {
			s.Add(ms, &Packet{TCP: true, Ack: 1}, &f, &Group{})
		}
		s.due(26*ms, ReasonAck)
		s.flushed(ms)
	}
}
