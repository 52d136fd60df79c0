package aggregate

import (
	"bytes"
	"fmt"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// sensorPacket returns the nth message of a client.
func sensorPacket(client, n int) []byte {
	payload := codectest.Publish("plant/temp", fmt.Sprintf(`{"n":%04d,"celsius":%d.%d}`, n, 10+n*7%20, n*3%10), 0)
	s := segment{Client: client, Port: 1, Flags: parsers.FlagACK, Seq: uint32(n * len(payload)), Payload: payload}
	return s.Packet()
}

func TestPartsShowTheSizeOfAnUnchangedFrame(t *testing.T) {
	whole, parted := newPair(t, Config{Limits: wire.DefaultLimits}), newPair(t, Config{Limits: wire.DefaultLimits})
	for _, p := range []*pair{whole, parted} {
		p.add(0, 0, sensorPacket(1, 0))
		p.flush(0, 0)
	}

	size := 0
	for n := 1; n <= 50; n++ {
		whole.add(0, 0, sensorPacket(1, n))
		parted.add(0, 0, sensorPacket(1, n))
		size = parted.ends[0].Merger.EncodePart(0)
	}
	whole.flush(0, 0)
	parted.flush(0, 0)

	if !bytes.Equal(parted.frame, whole.frame) {
		t.Errorf("the frame in parts is %x, want %x", parted.frame, whole.frame)
	}
	if n := len(parted.frame); size < n || size > n+frameOverhead {
		t.Errorf("EncodePart has returned %d, want %d to %d", size, n, n+frameOverhead)
	}
}

func TestCopyDoesNotJoinAnEncodedGroup(t *testing.T) {
	p := newPair(t, Config{Limits: wire.DefaultLimits})
	for n := range 2 {
		p.add(0, 0, sensorPacket(1, n))
		p.encodePart(0, 0)
		p.add(0, 0, sensorPacket(2, n))
		p.flush(0, 0) // It checks that both packets arrive.
	}
}

func TestPartThatBeginsAFlowEndsItsFrame(t *testing.T) {
	p := newPair(t, Config{})
	for n, want := range []bool{false, true} {
		p.add(0, 0, sensorPacket(1, n))
		if ok := p.ends[0].Merger.CanEncodePart(); ok != want {
			t.Errorf("for packet %d of a flow, CanEncodePart reports %t, want %t", n+1, ok, want)
		}
		p.flush(0, 0)
	}
}
