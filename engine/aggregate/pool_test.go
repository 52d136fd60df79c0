package aggregate

import (
	"sync"
	"testing"
)

func TestLanesShareAPool(t *testing.T) {
	pool, image := NewPool(new(sync.Mutex), 2), textImage(100_000)
	alone := newPair(t, Config{})
	want := download(alone, 80, image, 1)
	t.Run("lanes", func(t *testing.T) {
		for range 4 {
			t.Run("lane", func(t *testing.T) {
				t.Parallel()
				p := newPair(t, Config{Pool: pool})
				if got := download(p, 80, image, 1); got != want {
					t.Errorf("frames take %d bytes, and %d with coders that no other lane has used", got, want)
				}
				if saved := alone.ends[0].Memory().Sent - p.ends[0].Memory().Sent; saved != zstdWriterBytes {
					t.Errorf("the pool saves the lane %d bytes", saved)
				}
			})
		}
	})
	if m := pool.held(); m.Sent == 0 || m.Received == 0 {
		t.Errorf("the pool holds %+v", m)
	}
}

func TestFreeListIsBounded(t *testing.T) {
	p := NewPool(new(sync.Mutex), 2)
	for range 3 {
		p.decoders.put(p, new(decompressor))
	}
	if len(p.decoders) != 2 {
		t.Errorf("%d idle values", len(p.decoders))
	}
}
