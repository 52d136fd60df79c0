package replay

import (
	"bytes"
	"time"
)

// The size of a block is that of its packets, each with packetOverhead bytes more, since its CPU time depends on both.
const (
	packetOverhead = 64
	// A block ends at the first pause of blockPause after it has blockSize, so that few requests lose their replies.
	// Without such a pause, it ends at maxBlockSize.
	blockSize    = 128 << 10
	maxBlockSize = blockSize + blockSize/8
	blockPause   = 25 * time.Millisecond
)

const (
	// A sample is full with enoughBlocks, which hold about 12,000 packets of small messages. It must also last for
	// enoughTime, so that a long window passes several times.
	enoughBlocks = 16
	enoughTime   = time.Minute
	// maxBlocks bounds the sample of a busy link, whose blocks are brief.
	maxBlocks = 64
)

// A sampler keeps a bounded part of a capture of any length, in one pass. It cuts the capture into blocks of similar
// size, and keeps all of them until it is full. It then keeps every second block, then every fourth, and so on:
//
//	block       0 1 2 3 4 5 6 7 8 9 ...
//	thinned 1   x   x   x   x   x
//	thinned 2   x       x       x
//
// The blocks are therefore spread over the whole capture. The zero value is ready for use.
type sampler struct {
	blocks []block // blocks[i] is the block with the number i << thinned.
	// thinned counts how often the sampler has dropped every second block.
	thinned int
	// number and size describe the block of the last packet, which has arrived at the time last.
	number, size int
	last         time.Duration
}

// A block is a run of consecutive packets.
type block []sampledPacket

type sampledPacket struct {
	pause time.Duration // pause is the time since the capture's previous packet.
	data  []byte        // data is owned.
}

// add takes the next packet, which is borrowed for the call.
func (s *sampler) add(at time.Duration, packet []byte) {
	pause := at - s.last
	if s.size >= maxBlockSize || (s.size >= blockSize && pause >= blockPause) {
		s.number++
		s.size = 0
	}
	if s.size == 0 && s.keepsBlock() && s.isFull() {
		s.thin()
	}

	if s.keepsBlock() {
		if s.size == 0 {
			s.blocks = append(s.blocks, nil)
		}
		current := &s.blocks[len(s.blocks)-1]
		*current = append(*current, sampledPacket{pause, bytes.Clone(packet)})
	}
	s.size += len(packet) + packetOverhead
	s.last = at
}

// keepsBlock reports whether the current block belongs to the sample.
func (s *sampler) keepsBlock() bool { return s.number%(1<<s.thinned) == 0 }

func (s *sampler) isFull() bool {
	var length time.Duration
	for _, b := range s.blocks {
		for _, p := range b {
			length += p.pause
		}
	}
	return len(s.blocks) == maxBlocks || (len(s.blocks) >= enoughBlocks && length >= enoughTime)
}

// thin drops every second block.
func (s *sampler) thin() {
	var kept []block
	for i := 0; i < len(s.blocks); i += 2 {
		kept = append(kept, s.blocks[i])
	}
	s.blocks = kept
	s.thinned++
}

// isComplete reports whether the sample has all packets.
func (s *sampler) isComplete() bool { return s.thinned == 0 }
