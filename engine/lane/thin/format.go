package thin

import (
	"encoding/binary"
	"fmt"
	"time"

	"sheaf/engine/wire"
)

const (
	// MaxPayload is the largest payload whose datagram fits every path that QUIC supports (RFC 9000
	// section 14).
	MaxPayload = 1200 - 18
	// Window is the most by which a datagram's number may exceed that of the last acknowledged frame.
	Window = 64
)

// A Datagram is one frame in the form that the tunnel encrypts (SPEC.md 11.1).
type Datagram struct {
	Number  uint64 // Number is the frame's number, starting at 1.
	Flags   uint8
	Payload []byte // Payload has at most MaxPayload bytes and is immutable.
}

// These are the flags of a datagram.
const (
	flagAsks     = 1 << iota // flagAsks requests an acknowledgement within Hold.
	flagLiterals             // flagLiterals is the lowest bit of the omitted length field.
	flagWhole                // flagWhole means that the length field is present.
	flagRepeat               // flagRepeat marks a frame's second datagram, for which repeatHold replaces Hold.
)

// hold returns how long the acknowledgement that d requests may wait.
func (d Datagram) hold() time.Duration {
	if d.Flags&flagRepeat != 0 {
		return repeatHold
	}
	return Hold
}

// strip removes a frame's length, which a datagram implies. Padded frames stay whole, so
// that all frames of one size look the same.
func strip(frame []byte, padded bool) (payload []byte, flags uint8) {
	if padded {
		return frame, flagWhole
	}
	length, n := binary.Uvarint(frame)
	return frame[n:], uint8(length&1) * flagLiterals
}

// appendFrame is the reverse of strip.
func appendFrame(dst []byte, d Datagram) []byte {
	if d.Flags&flagWhole == 0 {
		dst = binary.AppendUvarint(dst, uint64(len(d.Payload))<<1|uint64(d.Flags&flagLiterals/flagLiterals))
	}
	return append(dst, d.Payload...)
}

// appendMark appends a [wire.RecordSkip] or [wire.RecordLack] with its value (SPEC.md 11.2).
func appendMark(dst []byte, mark byte, v uint64) []byte {
	return binary.AppendUvarint(append(dst, mark), v)
}

// parseMark returns the value and the length of the mark at the start of b.
func parseMark(b []byte) (v uint64, n int, err error) {
	v, n = binary.Uvarint(b[1:])
	switch {
	case n == 0:
		return 0, 0, wire.ErrShort
	case n < 0:
		return 0, 0, fmt.Errorf("%w: a mark's number has more than 64 bits", wire.ErrFrame)
	}
	return v, 1 + n, nil
}
