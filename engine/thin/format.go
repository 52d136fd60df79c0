package thin

import (
	"encoding/binary"
	"fmt"

	"sheaf/engine/wire"
)

const (
	// Overhead is what a datagram costs beside its payload, in bytes: IPv4 20, UDP 8,
	// flags 1, counter 1, tag 16.
	Overhead = 46
	// MaxPayload is the most bytes in a datagram, which then is as large as the packets that
	// every path of QUIC takes (RFC 9000 section 14).
	MaxPayload = 1200 - 18
	// Window is how far a datagram's number may be beyond the frames acknowledged.
	Window = 64
)

// A Datagram is one frame, as the tunnel seals it (SPEC.md 11.1).
type Datagram struct {
	Number  uint64 // of the frame, from 1
	Flags   uint8
	Payload []byte // at most MaxPayload bytes; nobody changes them
}

// The flags of a datagram.
const (
	flagAsks     = 1 << iota // it is to be acknowledged within Hold
	flagLiterals             // the lowest bit of the length that was left out
	flagWhole                // nothing was left out
)

// strip returns a frame without its length, which a datagram has anyway, unless frames
// are padded: then all of one size must look alike.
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

// Marks stand between the frames of a stream: a byte that begins no frame, and a varint
// (SPEC.md 11.2).
const (
	markSkip = 1 // so many frames came in datagrams
	markLack = 2 // the frame of this number is the first that its writer has not rebuilt
)

func appendMark(dst []byte, mark byte, v uint64) []byte {
	return binary.AppendUvarint(append(dst, mark), v)
}

// parseMark returns the number of the mark that b begins with, and the mark's length.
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
