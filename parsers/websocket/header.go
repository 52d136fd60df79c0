package websocket

import "encoding/binary"

const (
	flagFin        = 0x80
	flagCompressed = 0x40 // RSV1, used by permessage-deflate (RFC 7692, 6)
	flagReserved   = 0x30
	flagMasked     = 0x80

	// maxHeader is the size of the longest frame header: two bytes, an extended length and a masking key.
	maxHeader = 2 + 8 + 4
	// maxFrame is the largest accepted frame.
	maxFrame = 1 << 30
)

// A header is a parsed frame header.
type header struct {
	name       Name
	fin        bool
	compressed bool
	masked     bool
	key        uint32
	size       int // bytes of the header
	len        int // bytes of the payload
}

var opcodes = [16]Name{0: Continuation, 1: Text, 2: Binary, 8: Close, 9: Ping, 10: Pong}

// control reports whether n is a control frame.
func (n Name) control() bool { return n == Close || n == Ping || n == Pong }

// firstByte parses the flags and opcode in a frame's first byte into h.
func firstByte(b byte, h *header) fault {
	*h = header{name: opcodes[b&15], fin: b&flagFin != 0, compressed: b&flagCompressed != 0}
	switch {
	case h.name == Upgrade:
		return faultOpcode
	case b&flagReserved != 0 || (h.compressed && (h.name.control() || h.name == Continuation)):
		return faultReserved
	case h.name.control() && !h.fin:
		return faultControl
	}
	return ok
}

// parseHeader parses a frame header (5.2) into h. It returns short if it needs more bytes; maxHeader bytes are
// always enough.
func parseHeader(b []byte, h *header) fault {
	if len(b) == 0 {
		return short
	}
	if bad := firstByte(b[0], h); bad != ok {
		return bad
	}
	if len(b) < 2 {
		return short
	}
	h.masked = b[1]&flagMasked != 0
	h.size = 2
	h.len = int(b[1] &^ flagMasked)
	if h.len > 125 && h.name.control() {
		return faultControl
	}
	switch h.len {
	case 126:
		if len(b) < 4 {
			return short
		}
		h.size = 4
		h.len = int(binary.BigEndian.Uint16(b[2:]))
		if h.len < 126 {
			return faultLength
		}
	case 127:
		if len(b) < 10 {
			return short
		}
		n := binary.BigEndian.Uint64(b[2:])
		switch {
		case n < 1<<16:
			return faultLength
		case n > maxFrame:
			return faultSize
		}
		h.size = 10
		h.len = int(n)
	}
	if h.masked {
		if len(b) < h.size+4 {
			return short
		}
		h.key = binary.BigEndian.Uint32(b[h.size:])
		h.size += 4
	}
	return ok
}
