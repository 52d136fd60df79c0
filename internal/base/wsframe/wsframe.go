// Package wsframe decodes the header of a WebSocket frame (RFC 6455 section 5.2). It rejects no header, because each
// caller has its own rules for opcodes, reserved bits and lengths.
package wsframe

import (
	"encoding/binary"
	"errors"
)

// These are the parts of a header's first byte.
const (
	FlagFin      = 0x80
	MaskReserved = 0x70
	MaskOpcode   = 0x0f
)

// These are the parts of its second byte. Length16 and Length64 announce a length of so many bits.
const (
	FlagMasked = 0x80
	MaskLength = 0x7f
	Length16   = 126
	Length64   = 127
)

const (
	// KeySize is the size of a masking key.
	KeySize = 4
	// MaxSize is the size of the longest header: two bytes, an extended length and a masking key.
	MaxSize = 2 + 8 + KeySize
)

// ErrShort reports that the bytes end before the header does.
var ErrShort = errors.New("incomplete WebSocket frame header")

// A Header describes a frame.
type Header struct {
	Length    uint64 // Length is that of the payload.
	Key       uint32 // Key masks the payload. It is 0 without a mask.
	First     byte   // First has the flags and the opcode.
	HasLength bool   // HasLength is false only in an incomplete header.
}

// Size returns the size of a header from its second byte.
func Size(second byte) int {
	n := 2
	switch second & MaskLength {
	case Length16:
		n += 2
	case Length64:
		n += 8
	}
	if second&FlagMasked != 0 {
		n += KeySize
	}
	return n
}

// ParseHeader returns the header at the start of b, and its size. If b ends inside the masking key, the header that
// comes with ErrShort already has its length.
func ParseHeader(b []byte) (h Header, n int, err error) {
	if len(b) < 2 || len(b) < Size(b[1]&^FlagMasked) {
		return Header{}, 0, ErrShort
	}

	h = Header{First: b[0], Length: uint64(b[1] & MaskLength), HasLength: true}
	switch h.Length {
	case Length16:
		h.Length = uint64(binary.BigEndian.Uint16(b[2:]))
	case Length64:
		h.Length = binary.BigEndian.Uint64(b[2:])
	}

	n = Size(b[1])
	if len(b) < n {
		return h, 0, ErrShort
	}
	if b[1]&FlagMasked != 0 {
		h.Key = binary.BigEndian.Uint32(b[n-KeySize:])
	}
	return h, n, nil
}
