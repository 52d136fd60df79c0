//go:build linux

package virtio_test

import (
	"bytes"
	"encoding/binary"
	"testing"

	"sheaf/netstack/virtio"
)

// Take splits a chain between header and payload wherever its descriptor boundaries are. It reports the full
// length of a chain that does not fit, and leaves unused buffer space unchanged.
func TestTakeSplits(t *testing.T) {
	message := []byte("headerpayload")
	for _, parts := range [][]int{{13}, {6, 7}, {1, 12}, {5, 2, 6}, {12, 1}, {3, 4, 5, 1}} {
		for _, test := range []struct {
			header, payload  int
			wantHeader, want string
		}{
			{6, 7, "header", "payload"},
			{6, 8, "header", "payload."},
			{6, 6, "header", "payloa"},
			{6, 0, "header", ""},
			{0, 13, "", "headerpayload"},
			{0, 0, "", ""},
			{13, 1, "headerpayload", "."},
			{14, 2, "headerpayload.", ".."},
			{5, 3, "heade", "rpa"},
		} {
			r, data := newRing(t, 4, 0)
			r.Memory.Write(data, message)
			give(r, chainOf(0, data, parts...))
			header, payload := bytes.Repeat([]byte("."), test.header), bytes.Repeat([]byte("."), test.payload)
			n, ok, err := newQueue(t, r).Take(header, payload)
			if n != len(message) || !ok || err != nil || string(header) != test.wantHeader || string(payload) != test.want {
				t.Errorf("%v, %d and %d: %d bytes %q and %q, %v", parts, test.header, test.payload, n, header, payload, err)
			}
		}
	}
}

// The part of a chain that Take discards must still lie in guest memory.
func TestTakeChecksWhatItLeavesOut(t *testing.T) {
	for n, fine := range map[int]bool{4 * page: true, 4*page + 1: false} {
		r, _ := newRing(t, 4, 0)
		give(r, chainOf(0, r.Memory.Regions()[1].Guest, n))
		if got, ok, err := newQueue(t, r).Take(nil, make([]byte, 10)); ok != fine || (err == nil) != fine {
			t.Errorf("Take = %v, %v, %v, want a buffer and no error: %v", got, ok, err, fine)
		}
	}
}

// Give fills a chain from the start wherever its descriptor boundaries are, reports the length written, and leaves
// the rest unchanged. A chain that is too small remains available for a shorter message.
func TestGiveFits(t *testing.T) {
	message := []byte("headerpayload")
	for _, parts := range [][]int{{13}, {6, 7}, {1, 12}, {5, 2, 7}, {20}, {3, 4, 5, 2}} {
		r, data := newRing(t, 4, 0)
		q := newQueue(t, r)
		if ok, err := q.Give(message[:6], message[6:]); ok || err != nil {
			t.Error("no chain:", ok, err)
		}
		room := 0
		for _, n := range parts {
			room += n
		}
		around := bytes.Repeat([]byte("."), page)
		r.Memory.Write(data, around)
		give(r, chainOf(write, data+10, parts...))
		if n, ok, err := q.Room(); n != room || !ok || err != nil {
			t.Error("room", n, ok, err)
		}
		long := bytes.Repeat([]byte("x"), room+1)
		if ok, err := q.Give(long[:6], long[6:]); ok || err != virtio.ErrRoom {
			t.Error("too long:", ok, err)
		}
		if ok, err := q.Give(message[:6], message[6:]); !ok || err != nil {
			t.Errorf("with the buffers %v, Give = %v, %v, want true, nil", parts, ok, err)
		}
		q.Publish()
		if id, n := r.Used(0); id != 0 || n != uint32(len(message)) {
			t.Errorf("used %d, %d bytes", id, n)
		}
		copy(around[10:], message)
		if got := r.Memory.AppendRead(nil, data, page); !bytes.Equal(got, around) {
			t.Errorf("with the buffers %v, the memory begins with %q, want the message at offset 10 and nothing else changed", parts, got[:40])
		}
	}
}

// An empty message still consumes a chain.
func TestGiveNothing(t *testing.T) {
	r, data := newRing(t, 4, 0)
	q := newQueue(t, r)
	give(r, chainOf(write, data, 5))
	if ok, err := q.Give(nil, nil); !ok || err != nil {
		t.Errorf("Give of nothing = %v, %v, want true, nil", ok, err)
	}
	if q.Base() != 1 {
		t.Error("no chain taken")
	}
}

// A mergeTest gives a frame of some length to buffers of the listed sizes.
type mergeTest struct {
	buffers []int
	frame   int
	used    []int // the bytes written to each buffer, or nil if the frame does not fit
	want    error
}

// GiveMerged uses as many buffers as the frame needs and fills all but the last. It uses none if there are too
// few, and returns ErrRoom if a full ring is not enough.
func TestGiveMerged(t *testing.T) {
	for _, test := range []mergeTest{
		{[]int{100}, 88, []int{100}, nil},
		{[]int{100}, 89, nil, nil},
		{[]int{100, 50}, 88, []int{100}, nil},
		{[]int{100, 50}, 89, []int{100, 1}, nil},
		{[]int{100, 50, 7}, 138, []int{100, 50}, nil},
		{[]int{100, 50, 7}, 139, []int{100, 50, 1}, nil},
		{[]int{12, 1, 1, 1}, 3, []int{12, 1, 1, 1}, nil},
		{[]int{12, 1, 1, 1}, 4, nil, virtio.ErrRoom},
		{[]int{12, 1, 1}, 4, nil, nil},
		{[]int{1, 1, 9, 20}, 5, []int{1, 1, 9, 6}, nil}, // The header spans several buffers.
		{[]int{12}, 0, []int{12}, nil},
		{[]int{11, 1}, 0, []int{11, 1}, nil},
		{nil, 10, nil, nil},
	} {
		r, data := newRing(t, 4, virtio.FeatureMergeable)
		q := newQueue(t, r)
		at := data
		for i, n := range test.buffers {
			r.SetDescriptor(i, desc(at, uint32(n), write, 0))
			at += uint64(n)
			offer(r, uint16(i))
		}
		frame := bytes.Repeat([]byte("frame."), 30)[:test.frame]
		header := [virtio.NetHeaderLen]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}
		before := header
		ok, err := q.GiveMerged(&header, frame)
		if ok != (test.used != nil) || err != test.want || header != before {
			t.Errorf("%+v: GiveMerged = %v, %v, want the case's result and an unchanged header", test, ok, err)
		}
		q.Publish()
		if int(r.UsedIndex()) != len(test.used) {
			t.Errorf("%+v: %d used", test, r.UsedIndex())
		}
		for i, want := range test.used {
			if id, n := r.Used(uint16(i)); id != uint32(i) || n != uint32(want) {
				t.Errorf("%+v: used %d, %d bytes", test, id, n)
			}
		}
		if ok {
			binary.LittleEndian.PutUint16(before[10:], uint16(len(test.used)))
			want := append(before[:], frame...)
			if got := r.Memory.AppendRead(nil, data, len(want)); !bytes.Equal(got, want) {
				t.Errorf("%+v: the memory has % x, want % x", test, got, want)
			}
		}
	}
}

// A frame is not dropped while the ring is full of completed but unpublished buffers, because the driver can still
// add more.
func TestGiveMergedWaitsForWhatIsNotPublished(t *testing.T) {
	r, data := newRing(t, 4, virtio.FeatureMergeable)
	q := newQueue(t, r)
	for i := range 4 {
		r.SetDescriptor(i, desc(data, 20, write, 0))
		offer(r, uint16(i))
	}
	var header [virtio.NetHeaderLen]byte
	if ok, err := q.GiveMerged(&header, nil); !ok || err != nil {
		t.Fatalf("GiveMerged of an empty frame = %v, %v, want true, nil", ok, err)
	}
	frame := make([]byte, 60)
	if ok, err := q.GiveMerged(&header, frame); ok || err != nil {
		t.Errorf("GiveMerged = %v, %v, want it to wait without an error", ok, err)
	}
	q.Publish()
	offer(r, 0)
	if ok, err := q.GiveMerged(&header, frame); !ok || err != nil {
		t.Errorf("GiveMerged = %v, %v, want true, nil", ok, err)
	}
}

// A frame may use every buffer of the largest ring, at one byte each.
func TestGiveMergedSmallest(t *testing.T) {
	r, data := newRing(t, virtio.MaxSize, virtio.FeatureMergeable)
	q := newQueue(t, r)
	r.SetDescriptor(0, desc(data, 1, write, 0))
	for range virtio.MaxSize {
		offer(r, 0)
	}
	var header [virtio.NetHeaderLen]byte
	frame := make([]byte, virtio.MaxSize-len(header))
	if ok, err := q.GiveMerged(&header, append(frame, 0)); ok || err != virtio.ErrRoom {
		t.Errorf("GiveMerged of one byte too many = %v, %v, want false, ErrRoom", ok, err)
	}
	if ok, err := q.GiveMerged(&header, frame); !ok || err != nil {
		t.Errorf("GiveMerged = %v, %v, want true, nil", ok, err)
	}
	if q.Base() != virtio.MaxSize {
		t.Errorf("Base = %v, want %v", q.Base(), virtio.MaxSize)
	}
}

// A chain that shrinks between being measured and being filled is a guest error, and nothing is written outside
// it. Here the first buffer overlaps the second one's descriptor, so the copy itself shrinks the chain.
func TestGiveMergedIntoItsOwnDescriptors(t *testing.T) {
	r, data := newRing(t, 4, virtio.FeatureMergeable)
	q := newQueue(t, r)
	r.SetDescriptor(0, desc(r.Config.Desc+16+8, 20, write, 0)) // This buffer covers the length of descriptor 1.
	r.SetDescriptor(1, desc(data, 20, write, 0))
	offer(r, 0, 1)
	frame := make([]byte, 28)
	if ok, err := q.GiveMerged(new([virtio.NetHeaderLen]byte), frame); ok || err == nil || err == virtio.ErrRoom {
		t.Errorf("GiveMerged = %v, %v, want a fault other than ErrRoom", ok, err)
	}
	if _, _, err := q.Room(); err == nil {
		t.Error("goes on")
	}
}
