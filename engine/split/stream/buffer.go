package stream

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

func (b *buffer) write(p []byte) {
	if n := b.len(); len(b.array)+len(p) > cap(b.array) && b.start >= n/4 {
		b.array = b.array[:copy(b.array, b.bytes())]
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
