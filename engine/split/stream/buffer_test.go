package stream

import (
	"bytes"
	"testing"
)

func TestBufferDoublesWithinItsReservation(t *testing.T) {
	const reserved = 1 << 20
	data := noise(reserved * 3 / 4)
	for _, c := range []struct{ reserved, size, mostAllocated, mostHeld int }{
		{reserved, len(data), 3 * reserved, reserved},
		{minSendBuffer, 100_000, reserved, 100_000 * 4 / 3},
	} {
		var b buffer
		allocated := 0
		for rest := data[:c.size]; len(rest) > 0; rest = rest[min(len(rest), MaxSegment):] {
			before := cap(b.array)
			b.write(rest[:min(len(rest), MaxSegment)], c.reserved)
			if cap(b.array) != before {
				allocated += cap(b.array)
			}
		}
		if !bytes.Equal(b.bytes(), data[:c.size]) {
			t.Errorf("%+v: the content differs from what was written", c)
		}
		if allocated > c.mostAllocated || cap(b.array) > c.mostHeld {
			t.Errorf("%+v: allocated %d bytes, and holds %d", c, allocated, cap(b.array))
		}
	}
}

func TestBufferGrowsWithoutItsDiscardedBytes(t *testing.T) {
	data := noise(1 << 20)
	var b buffer
	read := 0
	for at := 0; at < len(data); at += 1024 {
		b.write(data[at:at+1024], len(data))
		b.discard(100)
		read += 100
	}
	if !bytes.Equal(b.bytes(), data[read:]) {
		t.Error("the content differs from the unread bytes")
	}
}
