// Package readbuf allocates the buffers into which a port reads a batch of packets.
//
// Each buffer must hold the largest packet, but most packets touch only its first page. On the Go heap, the untouched
// megabytes would count as live, and the collector would let as much garbage pile up. On Linux, the buffers are
// therefore mapped outside the heap.
package readbuf

const cacheLine = 64

// New returns count buffers of size bytes. They are borrowed until the caller calls free, and any later access may
// crash the program.
func New(count, size int) (bufs [][]byte, free func()) {
	stride := (size + cacheLine - 1) / cacheLine * cacheLine
	memory, free := allocate(count * stride)
	bufs = make([][]byte, count)
	for i := range bufs {
		bufs[i] = memory[i*stride:][:size:size]
	}
	return bufs, free
}
