package lanecore

import "time"

const (
	// maxIdleBuffer is the largest output buffer, in bytes, that a lane keeps between transfers.
	maxIdleBuffer = 8 << 10
	// bufferTime is how long larger buffers outlast their last use, so that a transfer does not allocate.
	bufferTime = 10 * time.Second
)

// trimBuffers releases the output buffers that a transfer has left large. They can take about 1 MB, which no budget
// counts. It must be called while out still holds the previous output.
func (e *End) trimBuffers(now time.Duration) {
	if len(e.out.Stream) > maxIdleBuffer/2 { // The capacity can be twice the length.
		e.keepBuffersUntil = now + bufferTime
	}
	if now < e.keepBuffersUntil {
		return
	}

	if cap(e.out.Stream) > maxIdleBuffer {
		e.out.Stream = nil
	}
	if cap(e.framer.frame) > maxIdleBuffer {
		e.framer.frame = nil
	}
}
