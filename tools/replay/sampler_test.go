package replay

import (
	"encoding/binary"
	"testing"
	"time"
)

// fill gives a sampler packets that have their own numbers, and take 1 KiB of a block each.
func fill(packets int, pause time.Duration) *sampler {
	s := new(sampler)
	packet := make([]byte, 1<<10-packetOverhead)
	for i := range packets {
		binary.BigEndian.PutUint32(packet, uint32(i))
		s.add(time.Duration(i)*pause, packet)
	}
	return s
}

func TestSampleIsBounded(t *testing.T) {
	const (
		quiet, perQuietBlock = time.Second, blockSize >> 10
		busy, perBusyBlock   = time.Millisecond, maxBlockSize >> 10
	)
	for _, c := range []struct {
		name              string
		pause             time.Duration
		packets, perBlock int
		blocks, stride    int
	}{
		{"at the bound", quiet, enoughBlocks * perQuietBlock, perQuietBlock, enoughBlocks, 1},
		{"past the bound", quiet, enoughBlocks*perQuietBlock + 1, perQuietBlock, enoughBlocks/2 + 1, 2},
		{"far past the bound", quiet, 64 * enoughBlocks * perQuietBlock, perQuietBlock, enoughBlocks, 64},
		{"at the bound of a busy link", busy, maxBlocks * perBusyBlock, perBusyBlock, maxBlocks, 1},
		{"past the bound of a busy link", busy, maxBlocks*perBusyBlock + 1, perBusyBlock, maxBlocks/2 + 1, 2},
	} {
		s := fill(c.packets, c.pause)
		if len(s.blocks) != c.blocks || s.isComplete() != (c.stride == 1) {
			t.Errorf("%s: got %d blocks, complete: %v; want %d with a stride of %d",
				c.name, len(s.blocks), s.isComplete(), c.blocks, c.stride)
		}
		for i, b := range s.blocks {
			first := int(binary.BigEndian.Uint32(b[0].data))
			if want := i * c.stride * c.perBlock; first != want || len(b) > c.perBlock {
				t.Errorf("%s: block %d has %d packets from number %d on, want up to %d from %d on",
					c.name, i, len(b), first, c.perBlock, want)
			}
		}
	}
}
