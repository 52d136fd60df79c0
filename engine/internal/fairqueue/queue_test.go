package fairqueue

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func contents(p []Packet) string {
	var out []string
	for i := range p {
		out = append(out, string(p[i].Data))
	}
	return strings.Join(out, " ")
}

func TestQueueDropsTheOldest(t *testing.T) {
	q := New(10, time.Second)
	q.Put(0, []byte("aaaa"), []byte("bbbb"))
	q.Put(0, []byte("cccc"))
	if got := contents(q.Take(nil)); got != "bbbb cccc" {
		t.Errorf("past the limit of bytes: %q", got)
	}
	q.Put(0, []byte("old"))
	q.Put(1100*time.Millisecond, []byte("new"))
	if got := contents(q.Take(nil)); got != "new" {
		t.Errorf("past the limit of time: %q", got)
	}
	q.Put(0, make([]byte, 100))
	if got := len(q.Take(nil)); got != 1 {
		t.Error("the newest does not stay")
	}
	if packets, bytes := q.Drops(); packets != 2 || bytes != 7 {
		t.Errorf("%d packets, %d bytes dropped", packets, bytes)
	}
	q.Put(0, []byte("x"))
	q.Clear()
	if got := len(q.Take(nil)); got != 0 {
		t.Error("something stays after clear")
	}
}

// What comes out went in, in order, and the buffers' owners never meet.
func TestQueueKeepsOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := New(1<<20, time.Hour)
		var batch []Packet
		in, out := 0, 0
		for range rapid.IntRange(1, 50).Draw(t, "steps") {
			for range rapid.IntRange(0, 5).Draw(t, "put") {
				q.Put(0, fmt.Appendf(nil, "%d", in))
				in++
			}
			if rapid.Bool().Draw(t, "take") {
				batch = q.Take(batch)
				for _, p := range batch {
					if string(p.Data) != fmt.Sprint(out) {
						t.Fatalf("%s, expected %d", p.Data, out)
					}
					out++
				}
				q.Recycle(batch)
			}
		}
	})
}

func TestQueueDoesNotAllocate(t *testing.T) {
	q := New(1<<20, time.Hour)
	p := make([]byte, 200)
	packets := [][]byte{p, p, p}
	var batch []Packet
	if n := testing.AllocsPerRun(100, func() {
		q.Put(0, packets...)
		batch = q.Take(batch)
		q.Recycle(batch)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkPut is what a packet takes on its way to the writer, one after the other
// and a read's together, while a writer takes.
func BenchmarkPut(b *testing.B) {
	packets := make([][]byte, 64)
	for i := range packets {
		packets[i] = make([]byte, 120)
	}
	for _, size := range []int{1, 8, 64} {
		b.Run(fmt.Sprint(size, " together"), func(b *testing.B) {
			q := New(1<<20, time.Hour)
			ctx, stop := context.WithCancel(b.Context())
			var writer sync.WaitGroup
			writer.Go(func() {
				var batch []Packet
				for {
					select {
					case <-ctx.Done():
						return
					case <-q.ready:
					}
					batch = q.Take(batch)
					q.Recycle(batch)
				}
			})
			n := 0
			for b.Loop() {
				for at := 0; at < len(packets); at += size {
					q.Put(0, packets[at:at+size]...)
				}
				n += len(packets)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(n), "ns/packet")
			stop()
			writer.Wait()
		})
	}
}
