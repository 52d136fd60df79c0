package transfer

import (
	"slices"
	"time"
)

// This file receives the chunks that the kernel has coalesced. They share one lock, clock reading and wake-up.

// IsRun reports whether datagrams of the given size, of which the last may be shorter, are all chunks of one lane.
// [Lane] then names that lane for the first.
func IsRun(run []byte, size int) bool {
	for packet := range slices.Chunk(run, size) {
		if packet[0] != run[0] || !hasValidLength(packet) {
			return false
		}
	}
	return len(run) > 0 && run[0]&^classBit == firstType
}

// An openedChunk is a chunk of a run that has been decrypted in place.
type openedChunk struct {
	offset int64
	plain  []byte
}

// ReceiveRun is like Receive for datagrams that [IsRun] has accepted, and overwrites them. It returns the size of the
// largest that is of the kind Data, or 0. It calls repeated with the size of each that is of the kind Repeated.
func (s *Stream) ReceiveRun(run []byte, size int, repeated func(size int)) (largest int) {
	s.openMu.Lock()
	defer s.openMu.Unlock()

	for packet := range slices.Chunk(run, size) {
		offset := parseNumber(packet, s.reader.offset.Load())
		if offset < 0 {
			continue
		}
		sealed := packet[headerLen:]
		if plain, err := s.chunksIn.Open(sealed[:0], packet[:headerLen], sealed, uint64(offset)); err == nil {
			s.opened = append(s.opened, openedChunk{offset, plain})
		}
	}

	largest, stale := s.reader.addChunks(s.opened)
	for _, c := range stale {
		repeated(overhead + len(c.plain))
	}

	clear(s.opened) // The chunks would keep the socket's buffer alive.
	s.opened = s.opened[:0]
	return largest
}

// addChunks is addChunk for several. It returns the size of the largest new chunk's datagram, and the chunks that were
// not new, reusing the slice.
func (r *reader) addChunks(chunks []openedChunk) (largest int, stale []openedChunk) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	stale = chunks[:0]
	for _, c := range chunks {
		if r.stopped || !r.in.addChunk(now, c.offset, c.plain) {
			stale = append(stale, c)
			continue
		}
		largest = max(largest, overhead+len(c.plain))
	}

	if largest > 0 {
		r.announce()
	}
	return largest, stale
}
