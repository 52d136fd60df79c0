package mqttpacket

import (
	"slices"

	"sheaf/internal/base/carryover"
)

// A Framer finds the boundaries of packets in one direction of a connection. The zero value is at a boundary.
type Framer struct {
	// header holds the first headerLen bytes of the current packet's fixed header.
	header    [1 + MaxVarintSize]byte
	headerLen uint8
	inBody    bool
	remaining int
}

// AtBoundary reports whether the next byte begins a packet.
func (f *Framer) AtBoundary() bool { return f.headerLen == 0 }

// First returns the first byte of the latest packet, which has its type and flags.
func (f *Framer) First() byte { return f.header[0] }

// Remaining returns how many bytes the current packet's body still lacks. It is 0 until the header is complete.
func (f *Framer) Remaining() int { return f.remaining }

// Advance consumes the bytes of b that belong to the current packet, and returns their number. The packet is complete
// if the framer is then at a boundary. Advance fails if the bytes cannot be followed, and the framer must then be
// discarded.
func (f *Framer) Advance(b []byte) (n int, ok bool) {
	for ; n < len(b) && !f.inBody; n++ {
		f.header[f.headerLen] = b[n]
		f.headerLen++
		length, _, err := ParseVarint(f.header[1:f.headerLen])
		if err == ErrLongVarint {
			return n, false
		}
		f.remaining = length
		f.inBody = err == nil
	}
	if f.inBody {
		body := min(f.remaining, len(b)-n)
		n += body
		f.remaining -= body
		if f.remaining == 0 {
			f.headerLen = 0
			f.inBody = false
		}
	}
	return n, true
}

// Save returns the framer's position.
func (f *Framer) Save() carryover.Packet {
	if f.AtBoundary() {
		return carryover.Packet{}
	}
	saved := carryover.Packet{Header: slices.Clone(f.header[:f.headerLen])}
	if f.inBody {
		saved.Remaining = f.remaining
	}
	return saved
}

// Restore undoes Save, and reports false if the position is not valid.
func (f *Framer) Restore(saved carryover.Packet) bool {
	*f = Framer{}
	n, ok := f.Advance(saved.Header)
	if !ok || n != len(saved.Header) || int(f.headerLen) != n {
		return false
	}
	if !f.inBody {
		return saved.Remaining == 0
	}

	isValid := 0 < saved.Remaining && saved.Remaining <= f.remaining
	f.remaining = saved.Remaining
	return isValid
}
