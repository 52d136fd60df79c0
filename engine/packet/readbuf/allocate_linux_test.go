package readbuf

import (
	"runtime"
	"testing"
)

func TestBuffersAreOutsideTheHeap(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, free := New(128, 65535)
	defer free()
	runtime.ReadMemStats(&after)
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 1<<20 {
		t.Errorf("the heap has grown by %d bytes", grown)
	}
}
