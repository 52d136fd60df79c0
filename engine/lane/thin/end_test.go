package thin

import (
	"encoding/hex"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sheaf/engine/wire"
	_ "sheaf/internal/testbed/rapidseed"
)

// TestExchanges checks the cost of an exchange and the arrival times of its frames, with a delay of 40 ms
// each way. An unanswered datagram counts as lost after 90 + 250 + 100 ms, and an overtaken one after 10 +
// 2 ms.
func TestExchanges(t *testing.T) {
	for name, test := range map[string]struct {
		play      func(l *link)
		atB, atA  []time.Duration // These are the arrival times in milliseconds.
		datagrams uint64
		writes    int
	}{
		"a ping, its answer and TCP's acknowledgement": {func(l *link) {
			l.a.write(10, true)
			l.run(40*ms + Hold - ms)
			l.b.write(10, true)
			l.run(100 * ms)
			l.a.write(10, false)
		}, []time.Duration{40, 429}, []time.Duration{329}, 3, 0},
		"nothing goes back": {func(l *link) { l.a.write(10, true) }, []time.Duration{40}, []time.Duration{330}, 2, 0},
		"the last one is lost": {func(l *link) {
			l.a.fate = lose(1)
			l.a.write(10, true)
		}, []time.Duration{480, 1310}, []time.Duration{1020}, 2, 2},
		"one is lost that does not ask, and overtaken": {func(l *link) {
			l.a.fate = lose(1)
			l.a.write(10, false)
			l.run(800 * ms)
			l.a.write(10, false)
		}, []time.Duration{932, 932, 1512}, []time.Duration{1222}, 3, 3},
		"the answer is lost": {func(l *link) {
			l.b.fate = lose(1)
			l.a.write(10, true)
		}, []time.Duration{40}, []time.Duration{520, 770}, 2, 3},
		"out of order by a little, and twice": {func(l *link) {
			l.a.fate = func(Datagram) []time.Duration { return []time.Duration{11 * ms, 20 * ms} }
			l.a.write(10, false)
			l.a.fate = lose()
			l.a.write(10, false)
		}, []time.Duration{51, 51}, nil, 2, 0},
		"probes, which do not ask, on a path that takes no datagram": {func(l *link) {
			l.a.fate, l.b.fate = loseAll, loseAll
			l.a.write(10, false)
			l.run(2000 * ms)
			l.a.write(10, false)
		}, []time.Duration{2480, 2480}, []time.Duration{3460}, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLink(t, 40*ms, Config{})
			test.play(l)
			l.run(time.Hour)
			inMS := func(got, want time.Duration) bool { return got == want*ms }
			if !slices.EqualFunc(l.b.arrived, test.atB, inMS) || !slices.EqualFunc(l.a.arrived, test.atA, inMS) {
				t.Errorf("frames arrive at %v and %v, want %d and %d ms", l.b.arrived, l.a.arrived, test.atB, test.atA)
			}
			if d, w := l.a.Stats().Datagrams+l.b.Stats().Datagrams, l.a.writes+l.b.writes; d != test.datagrams || w != test.writes {
				t.Errorf("%d datagrams and %d writes to the stream, want %d and %d", d, w, test.datagrams, test.writes)
			}
		})
	}
}

// TestBounds checks how many of 200 frames travel as datagrams before the first one uses the stream.
func TestBounds(t *testing.T) {
	for name, test := range map[string]struct {
		size  int
		every time.Duration // every is the time between frames. The round trip is 2 ms.
		deaf  bool
		want  int
	}{
		"a full one each round trip": {MaxPayload, 2 * ms, false, 200},
		"a tenth sooner":             {MaxPayload, 1800 * time.Microsecond, false, 21},
		"a byte more":                {MaxPayload + 1, time.Second, false, 0},
		"at once":                    {MaxPayload, 0, false, burstTrips},
		"small ones, one way":        {10, ms / 4, false, 200},
		"small ones, not answered":   {10, ms, true, Window},
		"full ones, not answered":    {MaxPayload, 2 * ms, true, 10},
	} {
		l := newLink(t, ms, Config{})
		if test.deaf {
			l.a.fate = loseAll
		}
		n := 0
		for ; n < 200 && l.a.write(test.size, true); n++ {
			l.run(test.every)
		}
		l.run(10 * ms)
		if n != test.want || len(l.b.arrived) != len(l.a.frames) {
			t.Errorf("%s: %d datagrams, want %d; %d of %d frames came", name, n, test.want, len(l.b.arrived), len(l.a.frames))
		}
	}
}

func TestBusyLaneStaysOnTheStream(t *testing.T) {
	l := newLink(t, 50*ms, Config{})
	for i := range 100 {
		if l.a.write(10+i%2*980, true) && i > 15 {
			t.Fatalf("frame %d, at twice the rate, is a datagram", i)
		}
		l.run(20 * ms)
	}
	l.run(150 * ms)
	if !l.a.write(500, true) {
		t.Error("no datagram once the lane is quiet")
	}
}

func TestRoom(t *testing.T) {
	for _, excess := range []int{0, 1} {
		e := New(Config{RTT: func() time.Duration { return fullPacket * ms }, Padded: true})
		if got, want := e.Room(0), burstTrips*MaxPayload; got != want {
			t.Errorf("an idle lane has room for %d bytes, want %d", got, want)
		}

		var out Output
		e.Write(&out, 0, make([]byte, 100), 1, false)
		for left := e.Room(0) + excess; left > 0; left -= MaxPayload {
			e.Write(&out, 0, make([]byte, min(left, MaxPayload)), 1, false)
		}
		if usesStream := len(out.Stream) > 0; usesStream != (excess > 0) || e.Room(0) != 0 {
			t.Errorf("%d bytes beyond the room put %d on the stream, and leave room for %d", excess, len(out.Stream), e.Room(0))
		}
	}
}

func TestCrowdsShunALossyPath(t *testing.T) {
	for name, test := range map[string]struct {
		sizes      []int // The first frame is lost if it is a datagram.
		lossMemory bool
	}{
		"unanswered":         {[]int{10}, true},
		"overtaken":          {[]int{10, 10}, true},
		"the stream is late": {[]int{MaxPayload + 1, 10}, false},
	} {
		l := newLink(t, 10*ms, Config{})
		l.a.fate, l.a.lag = lose(1), func() time.Duration { return 100 * ms }
		for _, size := range test.sizes {
			l.a.write(size, true)
			l.run(50 * ms)
		}
		l.run(lossMemory - time.Second)
		for _, s := range []*side{l.a, l.b} {
			if few, many := s.write(report+manyPackets-1, true), s.write(report+manyPackets, true); !few || many == test.lossMemory {
				t.Errorf("%s: in datagrams: few %v, many %v", name, few, many)
			}
		}
		l.run(2 * time.Second)
		if !l.a.write(report+manyPackets, true) || !l.b.write(report+manyPackets, true) {
			t.Errorf("%s: still lossMemory", name)
		}
	}
}

func TestPauses(t *testing.T) {
	l := newLink(t, 10*ms, Config{})
	losses := func(d time.Duration) uint64 {
		before := l.a.Stats().Losses
		for range d / time.Second {
			l.a.write(10, true)
			l.run(time.Second)
		}
		return l.a.Stats().Losses - before
	}
	l.a.fate, l.b.fate = loseAll, loseAll
	if first, second := losses(time.Hour), losses(time.Hour); first != 15 || second != 6 {
		t.Errorf("a path that drops datagrams is tried %d times in the first hour and %d in the second, want 15 and 6", first, second)
	}
	l.a.fate, l.b.fate = lose(), lose()
	losses(maxPause + 2*goodRun*time.Second)
	l.a.fate = loseOnce(l.a.written + 1)
	if n := losses(2 * time.Second); n != 1 || !l.a.write(10, true) {
		t.Errorf("after %d lost on a path that has been good again, the pause is %v", n, l.a.gate.pause)
	}
}

// Under any loss or delay, each frame arrives once and in order, which side.rebuild checks. Every awaited
// frame is acknowledged, and both ends then stop sending.
func TestAnyFate(t *testing.T) { rapid.Check(t, anyFate) }

func FuzzAnyFate(f *testing.F) { f.Fuzz(rapid.MakeFuzz(anyFate)) }

func anyFate(t *rapid.T) {
	times := rapid.SampledFrom([]time.Duration{0, 0, 0, ms, 20 * ms, 240 * ms, 400 * ms, 3 * time.Second})
	l := newLink(t, rapid.SampledFrom([]time.Duration{0, 25 * ms, 300 * ms}).Draw(t, "delay"), Config{Padded: rapid.Bool().Draw(t, "padded")})
	l.b.cfg.Off = rapid.IntRange(0, 9).Draw(t, "off") == 5
	sides := []*side{l.a, l.b}
	for _, s := range sides {
		s.fate = func(Datagram) []time.Duration { return rapid.SliceOfN(times, 0, 2).Draw(t, "fate") }
		s.lag = func() time.Duration { return times.Draw(t, "lag") }
	}
	for range rapid.IntRange(1, 80).Draw(t, "frames") {
		size := rapid.SampledFrom([]int{10, 10, report, 63, 64, 300, MaxPayload, MaxPayload + 1}).Draw(t, "size")
		sides[rapid.IntRange(0, 1).Draw(t, "side")].write(size, size > report && rapid.Bool().Draw(t, "asks"))
		l.run(times.Draw(t, "gap"))
	}
	l.run(5 * time.Minute)
	for i, s := range sides {
		if s.heard < s.awaited {
			t.Fatalf("end %d awaits frame %d and has heard of %d", i, s.awaited, s.heard)
		}
		if timers := s.timers(); timers[0].at != never || timers[1].at != never || len(l.events) > 0 {
			t.Fatalf("end %d is not at rest", i)
		}
		if s.cfg.Off && s.Stats().Datagrams > 0 {
			t.Fatalf("end %d has sent datagrams", i)
		}
	}
}

// TestWorkedExample checks the example of SPEC.md 11.4.
func TestWorkedExample(t *testing.T) {
	e := newLink(t, ms, Config{}).a.End
	frame := wire.AppendFrame(nil, wire.Frame{Digest: 0x44332211, Control: []byte{0xaa}})
	var out Output
	e.Write(&out, 0, frame, 1, false)
	e.Receive(0, out.Datagrams[0])
	e.Next()
	e.Rebuilt(0, true, 1)
	e.Write(&out, 0, frame, 1, true)
	e.Repair(&out, time.Second)
	e.Repair(&out, 2*time.Second)
	for i, flags := range []byte{0x01, 0x09} {
		if d := out.Datagrams[1+i]; d.Number != 2 || d.Flags != flags || hex.EncodeToString(d.Payload) != "11223344aa" {
			t.Errorf("datagram %x, want frame 2 with the flags %02x", d, flags)
		}
	}
	if got := hex.EncodeToString(out.Stream); got != "0101"+"0a11223344aa"+"0202" {
		t.Errorf("stream %s", got)
	}
}

// TestMalformed passes invalid input to an End that has written one frame and decoded one datagram.
func TestMalformed(t *testing.T) {
	begin := func() *side {
		l := newLink(t, ms, Config{})
		l.a.write(10, false)
		l.b.write(10, false)
		l.run(ms)
		return l.a
	}
	for stream, want := range map[string]error{
		"0101": nil, "0102": wire.ErrFrame, "01ffffffffffffffffff01": wire.ErrFrame, "01ffffffffffffffffff02": wire.ErrFrame,
		"0200": wire.ErrFrame, "0202": nil, "0203": wire.ErrFrame, "01": wire.ErrShort, "0280": wire.ErrShort,
		"03": wire.ErrFrame, "0a11": wire.ErrShort,
	} {
		b, _ := hex.DecodeString(stream)
		if _, err := begin().Skip(0, b); !errors.Is(err, want) {
			t.Errorf("stream %s: %v, want %v", stream, err, want)
		}
	}
	for _, d := range []Datagram{
		{2, 0, nil}, {2, 0, make([]byte, 3)}, {2, flagLiterals, make([]byte, 6)},
		{2, flagWhole, nil}, {2, flagWhole, []byte{8, 1, 2, 3}}, {2, flagWhole, []byte{8, 1, 2, 3, 4, 5}},
	} {
		s := begin()
		s.Receive(0, d)
		if _, err := s.Next(); !errors.Is(err, wire.ErrFrame) {
			t.Errorf("datagram %x: %v", d, err)
		}
	}
	for number, kept := range map[uint64]bool{1: false, 1 + Window: true, 2 + Window: false} {
		s := begin()
		s.Receive(0, Datagram{Number: number})
		if _, gap := s.RepairAt(); gap != kept {
			t.Errorf("datagram %d kept: %v", number, gap)
		}
	}
}
