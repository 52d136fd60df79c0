package aggregate

import (
	"encoding/base64"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
)

// maxSliceControl bounds the control field of a frame beside small messages. A slice gives about 5,000 bytes.
const maxSliceControl = 7000

// A largeSender publishes messages of several segments, and ends a frame whenever it is full.
type largeSender struct {
	*pair
	flow segment
	// perByte, if set, is the CPU time for each byte of a control field.
	perByte time.Duration
	// frameLimit, if set, is the content at which a frame ends, as on a link with a limited rate.
	frameLimit int
	// afterFrame, if set, receives the size of each control field.
	afterFrame func(control int)

	frames, control int // These describe the frames of the last message.
}

func newLargeSender(t *testing.T) *largeSender {
	return &largeSender{pair: newPair(t, Config{}), flow: segment{Client: 1, Flags: 0x10}}
}

// publish sends a message after a pause, and returns the size of its frames.
func (s *largeSender) publish(pause time.Duration, body []byte) int {
	m, before := &s.ends[0].Merger, s.bytes[0]
	s.frames, s.control = 0, 0
	s.now += pause
	segments := slices.Collect(slices.Chunk(codectest.Publish("large", string(body), 0), 1400))
	for i, payload := range segments {
		s.add(0, s.now, toPort(&s.flow, 1883, payload))
		_, why, _ := m.Deadline()
		isFull := why == FlushFull || s.frameLimit > 0 && m.Content() >= s.frameLimit
		if !isFull && i < len(segments)-1 {
			continue
		}
		s.flush(0, s.now)
		f, _, err := wire.ParseFrame(s.frame)
		if err != nil {
			s.t.Fatal(err)
		}
		s.frames++
		s.control += len(f.Control)
		if s.afterFrame != nil {
			s.afterFrame(len(f.Control))
		}
		if s.perByte > 0 {
			m.Took(time.Duration(len(f.Control)) * s.perByte)
		}
	}
	return s.bytes[0] - before
}

// small sends a small message of a client in direction d.
func (s *largeSender) small(d, client int) {
	flow := segment{Client: client, Down: d == 1, Flags: 0x18, Payload: codectest.Publish("small", "1", 0)}
	s.add(d, s.now, flow.Packet())
	s.flush(d, s.now)
}

// readings returns at least n bytes of JSON records.
func readings(r *rand.Rand, n int) (b []byte) {
	for len(b) < n {
		b = fmt.Appendf(b, `{"line":"filling","state":"running","bar":%.2f,"litres":%d}`+"\n", 5+r.NormFloat64()/20, r.IntN(1000))
	}
	return b
}

func TestLargeMessageStaysWithTheModel(t *testing.T) {
	body, whole, parts := readings(rand.New(rand.NewPCG(1, 1)), 100_000), newLargeSender(t), newLargeSender(t)
	want := 0
	for part := range slices.Chunk(body, len(body)/4+1) {
		want += parts.publish(time.Second, part)
	}
	if got := whole.publish(time.Second, body); got > want*11/10 {
		t.Errorf("one message takes %d bytes, and its quarters %d", got, want)
	}
}

// samples returns at least n bytes of a JSON array with a slow wave and some noise.
func samples(r *rand.Rand, n int, noise float64) []byte {
	b := []byte(`{"x":[0`)
	for i := 0.0; len(b) < n; i++ {
		b = fmt.Appendf(b, ",%.4f", math.Sin(i/50)+noise*r.NormFloat64())
	}
	return append(b, "]}"...)
}

func TestModelContinuesOnlyWithAClearGain(t *testing.T) {
	const size, start = 70_000, 32 << 10
	s, r := newLargeSender(t), rand.New(rand.NewPCG(1, 1))
	noisy := func(n int) []byte { return samples(r, n, 5) }
	// The steps share one flow, so each begins with the verdict on the previous message.
	for _, step := range []struct {
		name     string
		body     []byte
		late     time.Duration
		modelled bool
	}{
		{"noise for a new model", noisy(128 << 10), 0, true},
		{"noise", noisy(size), 0, false},
		{"noise that is no bulk transfer", noisy(start), 0, true},
		{"noise on a congested link", noisy(size), -time.Second, true},
		{"noise after the congestion", noisy(size), 0, false},
		{"records behind noise", append(noisy(start), readings(r, size)...), 0, true},
		{"noise behind records", append(readings(r, size), noisy(size)...), 0, false},
		{"a smooth curve", samples(r, size, 0), 0, true},
	} {
		s.ends[0].Merger.SetLate(step.late)
		total := s.publish(time.Minute, step.body)
		if s.control > total*9/10 != step.modelled {
			t.Errorf("%s: %d bytes, of which %d are in the control field", step.name, total, s.control)
		}
	}
}

func TestMeteredLaneTakesASmallGain(t *testing.T) {
	s := newLargeSender(t)
	s.pair = newPair(t, Config{Metered: true})
	r := rand.New(rand.NewPCG(1, 1))
	s.publish(time.Minute, samples(r, 128<<10, 5)) // A new model takes any gain.
	for i, metered := range []bool{true, false, true} {
		if i > 0 {
			s.ends[0].Merger.Retime(Config{Metered: metered})
		}
		total := s.publish(time.Minute, samples(r, 70_000, 5))
		if s.control > total*9/10 != metered {
			t.Errorf("message %d: %d bytes, of which %d are in the control field", i, total, s.control)
		}
	}
}

// Small messages wait for one slice at most, also if the model continues a large message for a small gain.
func TestMeteredLaneKeepsItsSlices(t *testing.T) {
	s := newLargeSender(t)
	s.pair = newPair(t, Config{Metered: true})
	r := rand.New(rand.NewPCG(1, 1))
	s.publish(time.Second, samples(r, 140_000, 5))
	s.small(0, 2)
	s.afterFrame = func(control int) {
		if control > maxSliceControl {
			t.Errorf("a frame has %d bytes in its control field", control)
		}
	}
	total := s.publish(time.Second, samples(r, 100_000, 5))
	if s.control < total*9/10 {
		t.Errorf("%d bytes, of which %d are in the control field", total, s.control)
	}
}

// The model needs about 3 % of a slow core for these batches. A metered link is worth that, even if it delays a sensor.
func TestMeteredRouterModelsBatchesBesideASensor(t *testing.T) {
	cost := func(metered, hasSensor bool) (bytes int) {
		s := newLargeSender(t)
		s.pair = newPair(t, Config{Metered: metered})
		s.perByte = 100 * time.Microsecond
		r := rand.New(rand.NewPCG(1, 1))
		for i := range 120 {
			if hasSensor && i%60 == 0 {
				s.small(0, 2)
			}
			bytes += s.publish(time.Second, readings(r, 7000))
		}
		return bytes
	}

	alone, beside, unmetered := cost(true, false), cost(true, true), cost(false, true)
	if beside > alone*21/20 || unmetered < alone*11/10 {
		t.Errorf("%d bytes alone, %d beside a sensor, and %d without the metered profile", alone, beside, unmetered)
	}
}

func TestRouterSkipsChanceCopies(t *testing.T) {
	const size = 60_000
	noisy := func(r *rand.Rand) []byte { return samples(r, size, 5) }
	for name, tt := range map[string]struct {
		last     func(*rand.Rand) []byte
		late     time.Duration
		metered  bool
		searched bool
	}{
		"noise":                                {noisy, 0, false, false},
		"noise on a congested link":            {noisy, -time.Second, false, true},
		"noise on a metered link":              {noisy, 0, true, true},
		"noise on a metered link that is late": {noisy, time.Second, true, false},
		"records after noise":                  {func(r *rand.Rand) []byte { return readings(r, size) }, 0, false, true},
	} {
		s, r := newLargeSender(t), rand.New(rand.NewPCG(1, 1))
		s.perByte = time.Millisecond
		s.frameLimit = 8000
		s.ends[0].Merger.Retime(Config{Metered: tt.metered})
		s.ends[0].Merger.SetLate(tt.late)
		s.small(0, 2)
		s.publish(time.Second, noisy(r))
		total := s.publish(time.Second, tt.last(r))
		if s.control > total/4 != tt.searched {
			t.Errorf("%s: %d bytes, of which %d are in the control field", name, total, s.control)
		}
	}
}

// The link can become congested or free between the plan of a frame and its encoding.
func TestSlicesHoldWhileCongestionComesAndGoes(t *testing.T) {
	s, r := newLargeSender(t), rand.New(rand.NewPCG(1, 1))
	s.publish(time.Second, samples(r, 140_000, 5))
	s.small(0, 2)
	m, late := &s.ends[0].Merger, time.Duration(0)
	s.afterFrame = func(control int) {
		if control > maxSliceControl {
			t.Errorf("a frame has %d bytes in its control field", control)
		}
		late = -time.Second - late
		m.SetLate(late)
	}
	for range 3 {
		s.publish(time.Second, samples(r, 100_000, 5))
	}
}

func TestEncodedNoiseBypassesTheModel(t *testing.T) {
	const size = 21_000
	for name, tt := range map[string]struct {
		body     string
		bypasses bool
	}{
		"Base64":           {base64.StdEncoding.EncodeToString(randomImage(size)), true},
		"Base64 for URLs":  {base64.URLEncoding.EncodeToString(randomImage(size)), true},
		"Base64 of text":   {base64.StdEncoding.EncodeToString(readings(rand.New(rand.NewPCG(1, 1)), size)), false},
		"a single segment": {base64.StdEncoding.EncodeToString(randomImage(900)), false},
	} {
		s := newLargeSender(t)
		if total := s.publish(time.Second, []byte(tt.body)); s.control < total/4 != tt.bypasses || total > size*103/100 {
			t.Errorf("%s: %d bytes, of which %d are in the control field", name, total, s.control)
		}
	}
}

// Compressed messages look random, but often share short pieces.
func TestShortCopiesAreFoundInNoise(t *testing.T) {
	const pieces, pieceSize = 40, 20
	s, r := newLargeSender(t), rand.New(rand.NewPCG(1, 1))
	shared := slices.Collect(slices.Chunk(randomImage(pieces*pieceSize), pieceSize))
	size := 0
	for range 10 {
		r.Shuffle(pieces, func(i, j int) { shared[i], shared[j] = shared[j], shared[i] })
		size = s.publish(time.Second, slices.Concat(shared...))
	}
	if size > pieces*pieceSize/3 {
		t.Errorf("the last message takes %d bytes", size)
	}
}

func TestLargeMessagesAreSlicedOnlyBesideOthers(t *testing.T) {
	const server, router = 10 * time.Microsecond, time.Millisecond
	outgoing := func(s *largeSender) { s.small(0, 2) }
	for name, tt := range map[string]struct {
		before        func(*largeSender)
		perByte       time.Duration
		size          int
		pause         time.Duration
		cut, modelled bool
	}{
		"alone":                      {func(*largeSender) {}, server, 40_000, time.Second, false, true},
		"beside another flow":        {outgoing, server, 40_000, time.Second, true, true},
		"beside the peer's flow":     {func(s *largeSender) { s.small(1, 2) }, server, 40_000, time.Second, true, true},
		"beside its own replies":     {func(s *largeSender) { s.small(1, 1) }, server, 40_000, time.Second, false, true},
		"long after another flow":    {outgoing, server, 40_000, time.Hour, false, true},
		"often on a router":          {outgoing, router, 40_000, time.Second, false, false},
		"short and rare on a router": {outgoing, router / 4, 4000, time.Minute, false, true},
	} {
		s, r, total := newLargeSender(t), rand.New(rand.NewPCG(1, 1)), 0
		s.perByte = tt.perByte
		for range 3 {
			tt.before(s)
			total = s.publish(tt.pause, readings(r, tt.size))
		}
		if s.frames > 1 != tt.cut || s.control > total/2 != tt.modelled {
			t.Errorf("%s: %d frames have %d bytes, of which %d are in the control field", name, s.frames, total, s.control)
		}
	}
}

// A repeated segment takes too little time to show the speed of the CPU.
func TestRepeatIsNotCutAtEachSegment(t *testing.T) {
	s, body := newLargeSender(t), readings(rand.New(rand.NewPCG(1, 1)), 60_000)
	s.publish(time.Second, body)
	s.small(0, 2)
	s.perByte = time.Microsecond
	s.publish(time.Second, body)
	if s.frames > 10 {
		t.Errorf("the message takes %d frames", s.frames)
	}
}
