package mix

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"unsafe"

	"sheaf/engine/aggregate/model"
)

var update = flag.Bool("update", false, "rewrite the golden vectors, which needs a new wire version")

const smallest = 16 << 10

// An end is a writer's or reader's Model, with the topics and previous messages that its caller stores.
type end struct {
	model  *Model
	coder  model.Coder
	topics [16]Topic
	bases  [16][]byte
	buf    []byte
}

func newWriter(limit int) *end { return writerOf(New(limit)) }

func writerOf(m *Model) *end {
	e := &end{model: m}
	e.coder.Write(nil)
	return e
}

// reader finishes a writer and returns a reader of its output.
func (e *end) reader() *end {
	r := &end{model: New(e.model.limit)}
	r.coder.Read(e.coder.Finish())
	r.coder.Literals = e.coder.Literals
	return r
}

// A step is one call of Code.
type step struct {
	topic int
	Message
}

func (e *end) code(s step) ([]byte, error) {
	s.Topic, s.Base, s.Elapsed, s.Suspend = &e.topics[s.topic], e.bases[s.topic], sampleInterval, true
	s.Target = cmp.Or(s.Target, e.model.limit)
	if e.coder.Reading() {
		s.Bytes, s.Header, s.Format, s.Target = nil, 0, 0, 0
	}
	b, err := e.model.Code(&e.coder, e.buf, &s.Message)
	e.buf, e.bases[s.topic] = b, append(s.Base[:0], b...)
	return b, err
}

// segments cuts sample messages into pieces of at most size bytes.
func segments(messages [][]byte, size int) (steps []step) {
	for i, b := range messages {
		s := step{i % sampleTopics, Message{Header: sampleHeader, Format: Detect(b[sampleHeader:]), Limit: size}}
		for s.Bytes = range slices.Chunk(b, size) {
			steps = append(steps, s)
			s.topic, s.Header, s.Format = s.topic+sampleTopics, 0, Resume
		}
	}
	return steps
}

// roundTrip checks that a reader gets the same messages and state, and returns the writer.
func roundTrip(t *testing.T, limit int, steps []step) *end {
	t.Helper()
	return roundTripOf(t, newWriter(limit), steps)
}

func roundTripOf(t *testing.T, w *end, steps []step) *end {
	t.Helper()
	for _, s := range steps {
		if _, err := w.code(s); err != nil {
			t.Fatal(err)
		}
	}
	r := w.reader()
	for i, s := range steps {
		if got, err := r.code(s); err != nil || !bytes.Equal(got, s.Bytes) {
			t.Fatalf("message %d: got %q, %v; want %q", i, got, err, s.Bytes)
		}
	}
	if !r.coder.Complete() || r.coder.Work != w.coder.Work || !reflect.DeepEqual(r.model, w.model) {
		t.Fatal("the reader and the writer end in different states")
	}
	return w
}

func TestCostIsNearTheEntropy(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	const n = 4000
	for _, e := range encodings {
		cost := float64(roundTrip(t, 1<<20, segments(samples(n, e.append), 200)).coder.Len()) / n
		t.Logf("%s: %.2f bytes per message", e.name, cost)
		if cost > e.budget {
			t.Errorf("%s: %.2f bytes per message, want at most %.2f", e.name, cost, e.budget)
		}
	}
}

func TestRandomBytesTakeTheLightMixer(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	// The figures are those of a model that gives every byte to the full mixer.
	for format, full := range map[Format]struct{ bytes, tables int }{Text: {12235, 16 << 20}, Binary: {12244, 8 << 20}} {
		steps := resizing(2000, maxSize, maxSize)
		for i := range steps {
			s := &steps[i]
			s.Bytes, s.Limit, s.Format = append([]byte("x1"), s.Bytes...), 10, format
		}
		// Fewer contexts claim fewer buckets, so the tables grow less than those of the full mixer.
		light := roundTrip(t, maxSize, steps)
		if light.model.size > full.tables/2 || light.coder.Len() > full.bytes*102/100 {
			t.Errorf("format %d: %d bytes with tables of %d, and the full mixer takes %d with %d",
				format, light.coder.Len(), light.model.size, full.bytes, full.tables)
		}
	}
}

func TestMessagesContinueAcrossSegments(t *testing.T) {
	steps := segments(samples(1000, encodings[0].append), 37)
	resumed := roundTrip(t, 1<<20, steps).coder.Len()
	for i := range steps {
		steps[i].Format = Text
	}
	if separate := roundTrip(t, 1<<20, steps).coder.Len(); resumed > separate*9/10 {
		t.Errorf("resumed segments take %d bytes, separate ones %d", resumed, separate)
	}
}

// extremes returns messages of every format whose numbers overflow the forecasts.
func extremes() (steps []step) {
	random := rand.NewPCG(3, 4)
	for i := range 2000 {
		x := random.Uint64()
		b := fmt.Appendf(nil, "a=%d.%d,b=%d,%s", x>>(x&63), x>>(x>>6&63), int64(x), randomText(random, i%9))
		s := step{i % 3, Message{Bytes: b, Limit: len(b), Format: Format(max(i%32-21, 0))}}
		if s.Format < Resume {
			s.Header = i % 3 * 2
		}
		steps = append(steps, s)
	}
	return steps
}

// appendEncoded writes a reading in base 36 and in hexadecimal, behind a field that rarely changes.
func appendEncoded(b []byte, r reading) []byte {
	return fmt.Appendf(b, "rate=%d,id=%s,sum=%x", r.sequence/5, strconv.FormatUint(r.time*uint64(r.level), 36), hash(r.noise, r.level))
}

// The vectors pin the wire format. `make check STEP=test-cross` checks them on other CPUs.
func TestGoldenVectors(t *testing.T) {
	const path = "testdata/vectors.txt"
	var got []byte
	record := func(name string, limit int, steps []step) {
		w := writerOf(New(limit))
		for _, s := range steps {
			if _, err := w.code(s); err != nil {
				t.Fatal(err)
			}
		}
		b := w.coder.Finish()
		got = fmt.Appendf(got, "%s limit=%d length=%d sha256=%x\n", name, limit, len(b), sha256.Sum256(b))
		roundTripOf(t, writerOf(New(limit)), steps)
	}
	for _, e := range encodings {
		record(e.name, 1<<20, segments(samples(1000, e.append), 200))
		record(e.name+"-segmented", smallest, segments(samples(1000, e.append), 29))
	}
	record("extremes", 1<<20, extremes())
	record("resized", 1<<20, resizing(3*shrinkPeriod, 1<<18, 1))
	record("encoded", 1<<20, segments(samples(1000, appendEncoded), 200))
	record("noise", 1<<20, keyed(100, 100, 64))
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got\n%swant\n%s%v", got, want, err)
	}
}

// resizing returns n random messages. The first 500 have one target size, and the rest another.
func resizing(n, first, then int) (steps []step) {
	random := rand.NewPCG(1, 2)
	for i := range n {
		if i == 500 {
			first = then
		}
		steps = append(steps, step{0, Message{Bytes: randomText(random, 8), Limit: 8, Target: first}})
	}
	return steps
}

func TestTablesFollowTheTarget(t *testing.T) {
	for name, tt := range map[string]struct {
		limit int
		steps []step
		want  int
	}{
		"one message":       {1 << 20, resizing(1, maxSize, 0), initialSize},
		"smallest limit":    {smallest, resizing(2000, maxSize, 1), smallest},
		"limit":             {1 << 18, resizing(500, maxSize, 0), 1 << 18},
		"earned":            {1 << 20, resizing(500, 1<<18, 0), 1 << 18},
		"nearly earned":     {1 << 20, resizing(500, 1<<18-1, 0), 1 << 17},
		"kept":              {1 << 20, resizing(shrinkPeriod, 1<<18, 3<<16), 1 << 18},
		"halved":            {1 << 20, resizing(shrinkPeriod, 1<<18, 3<<16-1), 1 << 17},
		"no quick regrowth": {1 << 20, append(resizing(shrinkPeriod, 1<<18, 1), resizing(200, maxSize, 0)...), 1 << 17},
		"back at the start": {1 << 20, resizing(4*shrinkPeriod, 1<<18, 1), initialSize},
	} {
		m := roundTrip(t, tt.limit, tt.steps).model
		held := held(m.mixer.buckets) + held(m.window.bytes) + held(m.window.index) + held(m.gates) + held(m.trends)
		if held != tt.want || m.Size() != held+m.overhead {
			t.Errorf("%s: the tables hold %d bytes and Size is %d, want %d", name, held, m.Size(), tt.want)
		}
	}
}

func held[T any](s []T) int { return cap(s) * int(unsafe.Sizeof(s[0])) }

func TestInvalidMessages(t *testing.T) {
	b := []byte("12345")
	for name, msg := range map[string]Message{
		"too long":                  {Bytes: b, Limit: 4},
		"unknown format":            {Bytes: b, Limit: 5, Format: Resume + MaxSuspended},
		"header in a later segment": {Bytes: b, Limit: 5, Format: Resume, Header: 1},
		"missing literals":          {Bytes: b, Limit: 5, Format: Raw},
	} {
		w := newWriter(smallest)
		_, _ = w.code(step{0, msg}) // The writer finds the fault only after it has written it.
		w.coder.Literals = b[:4]
		if _, err := w.reader().code(step{0, msg}); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNumbers(t *testing.T) {
	for _, v := range []uint32{0, 1, 5, 7, 8, 63, 64, 1<<15 - 1, 1 << 15, 1<<18 - 1} {
		w := newWriter(smallest)
		w.model.Number(&w.coder, ForTemplate, &Contexts{}, 5, v)
		r := w.reader()
		if got := r.model.Number(&r.coder, ForTemplate, &Contexts{}, 5, 0); got != v || r.coder.Work > maxNumberWork {
			t.Errorf("got %d in %d decisions, want %d", got, r.coder.Work, v)
		}
	}
}

func TestNoAllocation(t *testing.T) {
	steps := slices.Concat(segments(samples(100, encodings[0].append), 50), extremes()[:100], keyed(20, 20, 64))
	check := func(e *end) {
		// The count covers the whole process. Averaging over runs removes the runtime's own allocations.
		if n := testing.AllocsPerRun(10, func() {
			for _, s := range steps {
				_, _ = e.code(s)
			}
		}); n != 0 {
			t.Errorf("reading %t: %v allocations", e.coder.Reading(), n)
		}
	}
	w := newWriter(smallest)
	w.coder.Write(make([]byte, 0, 1<<20))
	w.coder.Literals = make([]byte, 0, 1<<20)
	check(w)
	check(w.reader())
}

// FuzzRoundTrip takes each line as a message. Its first byte chooses how it is coded.
func FuzzRoundTrip(f *testing.F) {
	for _, e := range encodings {
		f.Add(bytes.Join(samples(20, e.append), []byte("\n\x00")))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var steps []step
		for line := range bytes.Lines(data[:min(len(data), 1<<16)]) {
			s := step{int(line[0] & 1), Message{Bytes: line[1:], Limit: len(line), Format: Format(line[0] >> 1 & 7)}}
			if s.Format < Resume {
				s.Header = min(int(line[0]>>4), len(s.Bytes))
			}
			steps = append(steps, s)
		}
		roundTrip(t, smallest, steps)
	})
}

// The codec's work budget relies on these bounds.
const (
	maxNumberWork = 24
	maxByteWork   = 16
)

// FuzzRead checks that any input stays within the limits of length, work and memory.
func FuzzRead(f *testing.F) {
	for _, e := range encodings {
		w := newWriter(4 * smallest)
		for _, s := range segments(samples(80, e.append), 200) {
			_, _ = w.code(s)
		}
		f.Add(w.coder.Finish())
	}
	w := newWriter(4 * smallest)
	for _, s := range keyed(8, 8, 32) {
		_, _ = w.code(s)
	}
	f.Add(w.coder.Finish())
	f.Fuzz(func(t *testing.T, data []byte) {
		const limit = 300
		r := &end{model: New(4 * smallest)}
		r.coder.Read(data)
		r.coder.Literals = data
		for i := range 100 {
			r.coder.Work = 0
			b, err := r.code(step{i % sampleTopics, Message{Limit: limit}})
			if len(b) > limit || r.model.Size() > 4*smallest+Overhead {
				t.Fatalf("%d bytes from a model of %d", len(b), r.model.Size())
			}
			if err != nil {
				return
			}
			if r.coder.Work > 4*maxNumberWork+maxByteWork*len(b) {
				t.Fatalf("%d bytes took %d decisions", len(b), r.coder.Work)
			}
		}
	})
}

func BenchmarkCode(b *testing.B) {
	run := func(name string, steps []step) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				w, size := newWriter(4<<20), 0
				for _, s := range steps {
					_, _ = w.code(s)
					size += len(s.Bytes)
				}
				b.SetBytes(int64(size))
			}
		})
	}
	for _, e := range encodings {
		run(e.name, segments(samples(20000, e.append), 200))
	}
	random, worst := rand.NewPCG(1, 2), make([]step, 256)
	for i := range worst {
		worst[i].Message = Message{Bytes: randomText(random, 1024), Limit: 1024, Format: Binary}
	}
	run("random", worst)
}
