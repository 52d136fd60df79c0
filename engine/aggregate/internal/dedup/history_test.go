package dedup

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate/model"
)

func random(seed byte, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// A link is a writer and its reader.
type link struct {
	writer, reader History
	finder         Finder
	sizer          Sizer
	now            time.Duration
	dense          bool
}

func newLink(limit int) *link { return &link{writer: New(limit), reader: New(limit)} }

// send carries and stores data in bodies of the given size, and returns the coded length.
func (l *link) send(t *testing.T, data []byte, size int) (coded int) {
	t.Helper()
	var w, r model.Coder
	w.Write(nil)
	for body := range slices.Chunk(data, size) {
		copies := l.finder.Long(&l.writer, body)
		if l.dense {
			copies = l.finder.All(&l.writer, body)
		}
		if _, err := l.writer.Code(&w, body, copies); err != nil {
			t.Fatal(err)
		}
		l.writer.Store(&w, body, l.sizer.Target(&l.writer, l.now, len(body)))
		l.finder.Index(&l.writer, body)
	}
	control := w.Finish()
	r.Read(control)
	r.Literals = w.Literals
	for want := range slices.Chunk(data, size) {
		got := make([]byte, len(want))
		if _, err := l.reader.Code(&r, got, nil); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got %x, %v; want %x", got, err, want)
		}
		l.reader.Store(&r, got, 0)
	}
	if !r.Complete() || len(r.Literals) > 0 || l.reader.Held() > MaxHeld(l.reader.limit) {
		t.Fatalf("complete: %t, %d literals left, %d bytes held", r.Complete(), len(r.Literals), l.reader.Held())
	}
	return len(control) + len(w.Literals)
}

func TestRepeatsAreFoundInAnyOrder(t *testing.T) {
	for name, data := range map[string][]byte{
		"random": random(1, 500_000),
		"hex":    fmt.Appendf(nil, "%x", random(1, 250_000)),
		"zeros":  make([]byte, 500_000),
	} {
		l := newLink(1 << 20)
		// The indexes keep only 32 bits of a position, which wrap here.
		for _, h := range []*History{&l.writer, &l.reader} {
			h.start, h.end = 1<<32-8*pageSize, 1<<32-8*pageSize
		}
		l.send(t, data, 1448)
		pieces := slices.Collect(slices.Chunk(data, 1250))
		slices.Reverse(pieces)
		if n := l.send(t, slices.Concat(pieces...), 1250); n > len(data)/30 {
			t.Errorf("%s: the repeat took %d of %d bytes", name, n, len(data))
		}
	}
}

func TestHistoryGrowsOnlyForTransfers(t *testing.T) {
	const limit = 256 << 10
	for _, tt := range []struct {
		name     string
		size     int
		interval time.Duration
		want     int
	}{
		{"frequent short messages", minBulk - 1, time.Millisecond, baseSize},
		{"rare long messages", 1024, 4 * time.Second, baseSize},
		{"a download at 4.8 kbit/s", 1200, 2 * time.Second, limit},
	} {
		l := newLink(limit)
		for body := range slices.Chunk(random(1, 2*limit), tt.size) {
			l.now += tt.interval
			l.send(t, body, tt.size)
			if h := &l.reader; h.start > 0 && h.capacity() != tt.want {
				t.Fatalf("%s: evicting at %d bytes, want %d", tt.name, h.capacity(), tt.want)
			}
		}
	}
}

func TestReaderChecksCopies(t *testing.T) {
	const start, end, n = pageSize, 2*pageSize + 100, 50
	for _, tt := range []struct {
		copy     Copy
		literals int
		want     error
	}{
		{Copy{0, n, start}, 0, nil},
		{Copy{0, n, start - 1}, 0, errCopySource},
		{Copy{0, n, end - n}, 0, nil},
		{Copy{0, n, end - n + 1}, 0, errCopySource},
		{Copy{0, n, math.MaxUint64}, 0, errCopySource},
		{Copy{0, n + 1, start}, 0, errCopyLength},
		{Copy{0, minCopy - 1, start}, n, errCopyLength},
		{Copy{-1, minCopy, start}, n, errCopyLength},
		{Copy{n - minCopy, minCopy, start}, n - minCopy, nil},
		{Copy{n - minCopy + 1, minCopy, start}, n, errCopyLength},
		{Copy{1, n - 1, start}, 0, errLiterals},
		{Copy{0, n - 1, start}, 0, errLiterals},
	} {
		l := newLink(2 * pageSize)
		l.send(t, random(1, end), 1000)
		var c model.Coder
		c.Write(nil)
		_, _ = l.writer.Code(&c, make([]byte, n), []Copy{tt.copy}) // It fails after coding the bad value.
		c.Read(c.Finish())
		c.Literals = make([]byte, tt.literals)
		if _, err := l.reader.Code(&c, make([]byte, n), nil); err != tt.want {
			t.Errorf("%+v: got %v, want %v", tt.copy, err, tt.want)
		}
	}
}

// The expected bytes pin the format of SPEC.md section 14.
func TestFormat(t *testing.T) {
	h, data := New(1<<16), random(1, 50_000)
	var c model.Coder
	c.Write(nil)
	h.Store(&c, data, 40<<10)
	for _, copies := range [][]Copy{{{3, 20, 20_000}, {25, 10, 20_022}, {40, 60, 30_000}}, nil, {{0, 100, 30_060}}} {
		copied, err := h.Code(&c, make([]byte, 100), copies)
		if err != nil {
			t.Fatal(err)
		}
		h.CodeStore(&c, copied, !copied)
	}
	if got := fmt.Sprintf("%x %d %d", c.Finish(), len(c.Literals), h.start); got != "762be88bcbc5db4ec3ef368ace07 110 16384" {
		t.Errorf("control field, literals and start are %s", got)
	}
}

// FuzzHistory uses its input as a recipe for bodies, and then as a hostile control field.
func FuzzHistory(f *testing.F) {
	for seed := range byte(16) {
		f.Add(random(seed, 200))
	}
	source := append(random(0, 12_000), make([]byte, 6000)...)
	f.Fuzz(func(t *testing.T, input []byte) {
		l := newLink(2 * pageSize)
		for b := input[:min(len(input), 200)]; len(b) >= 4; b = b[4:] {
			l.dense = b[3]&1 == 0
			l.send(t, slices.Concat(source[int(b[0])*50:][:int(b[1])*20], b), 1+int(b[2])*8)
		}
		var c model.Coder
		c.Read(input)
		c.Literals = source
		for _, n := range input {
			body, before := make([]byte, int(n)*8), c.Work
			_, err := l.reader.Code(&c, body, nil)
			if work := c.Work - before; work > 256+16*len(body) {
				t.Fatalf("%d decisions for %d bytes", work, len(body))
			}
			if err != nil {
				return
			}
			l.reader.Store(&c, body, 0)
		}
	})
}
