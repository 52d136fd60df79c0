package fairqueue

import (
	"testing"
	"time"
)

func TestFreeListsAreCountedAndReleased(t *testing.T) {
	q := New(1<<30, time.Second)
	for i := range maxFree + 1 {
		q.Put(0, segment(byte(i), i, 1024))
	}
	full := q.Memory()
	q.Recycle(q.Take(nil, 0, 1<<30, false))
	q.Trim()
	if full < (maxFree+1)*1024 || q.Memory() != full-1024-packetBytes {
		t.Errorf("%d bytes while full and %d when empty", full, q.Memory())
	}
	q.Trim()
	if q.Memory() == 0 || q.Memory() > 20<<10 {
		t.Errorf("%d bytes after an idle period", q.Memory())
	}
	q.Release()
	if q.Memory() != 0 {
		t.Errorf("%d bytes are left", q.Memory())
	}
}
