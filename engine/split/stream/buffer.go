package stream

import "slices"

// maxIdleBuffer is the largest array that an empty buffer keeps. It lets a stream of small messages
// run without allocation, and keeps an idle stream small.
const maxIdleBuffer = 1 << 10

// A buffer is a FIFO of bytes. The zero value is empty.
type buffer struct {
	array []byte
	start int
}

// bytes returns the content, which is borrowed until the next write.
func (b *buffer) bytes() []byte { return b.array[b.start:] }

func (b *buffer) len() int { return len(b.array) - b.start }

// small reports whether the buffer holds no more memory than an empty one may.
func (b *buffer) small() bool { return cap(b.array) <= maxIdleBuffer }

// write appends a copy of p. reserved is how many bytes the budget has granted for the buffer.
func (b *buffer) write(p []byte, reserved int) {
	n := b.len()
	if len(b.array)+len(p) > cap(b.array) && b.start >= n/4 {
		b.array = b.array[:copy(b.array, b.bytes())]
		b.start = 0
	}

	// A transfer's buffer often drains and grows again. In append's steps of a quarter, that would copy each byte
	// four times, so the buffer doubles as far as its reservation allows.
	isFull := len(b.array)+len(p) > cap(b.array)
	if size := min(2*n, reserved); isFull && !b.small() && size >= n+max(len(p), n/4) {
		b.array = append(slices.Grow([]byte(nil), size), b.bytes()...)
		b.start = 0
	}
	b.array = append(b.array, p...)
}

// discard removes the first n bytes.
func (b *buffer) discard(n int) {
	b.start += n
	if b.len() > 0 {
		return
	}
	b.array = b.array[:0]
	b.start = 0
	if !b.small() {
		b.array = nil
	}
}
