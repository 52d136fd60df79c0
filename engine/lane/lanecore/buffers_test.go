package lanecore

import "testing"

func TestBuffersShrinkAfterATransfer(t *testing.T) {
	s := newScript(t, withoutDatagrams)
	e := s.ends[a]
	for range 20 {
		if err := e.Add(s.now, s.packet(a, 1400)); err != nil {
			t.Fatal(err)
		}
	}
	s.now, _ = e.FrameDue()
	s.poll(a)
	releaseAt := s.now + bufferTime
	s.wait(bufferTime / 2)

	s.now = releaseAt - 1
	s.poll(a)
	if stream, frame := cap(e.out.Stream), cap(e.framer.frame); min(stream, frame) <= maxIdleBuffer {
		t.Errorf("the buffers have only %d and %d bytes in a pause of a transfer", stream, frame)
	}

	s.now = releaseAt
	s.poll(a)
	if stream, frame := cap(e.out.Stream), cap(e.framer.frame); max(stream, frame) > maxIdleBuffer {
		t.Errorf("the buffers still have %d and %d bytes", stream, frame)
	}
}
