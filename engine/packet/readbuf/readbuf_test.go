package readbuf

import (
	"bytes"
	"testing"
)

func TestBuffersDoNotOverlap(t *testing.T) {
	const size = 65535
	for _, count := range []int{0, 1, 16} {
		bufs, free := New(count, size)
		defer free()
		if len(bufs) != count {
			t.Fatalf("got %d buffers, want %d", len(bufs), count)
		}
		for i, b := range bufs {
			copy(b, bytes.Repeat([]byte{byte(i)}, size))
		}
		for i, b := range bufs {
			if kept := bytes.Count(b, []byte{byte(i)}); kept != size || cap(b) != size {
				t.Errorf("buffer %d has kept %d of %d bytes, want %d", i, kept, cap(b), size)
			}
		}
	}
}
