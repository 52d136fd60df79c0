package websocket

import "sheaf/internal/base/wsframe"

const (
	flagCompressed = 0x40 // RSV1, used by permessage-deflate (RFC 7692, 6)
	flagReserved   = 0x30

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
	*h = header{name: opcodes[b&wsframe.MaskOpcode], fin: b&wsframe.FlagFin != 0, compressed: b&flagCompressed != 0}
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

// parseHeader parses a frame header (5.2) into h. It returns short if it needs more bytes; [wsframe.MaxSize] bytes
// are always enough.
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

	// A wrong length is reported as soon as it is known, even if the masking key has yet to come.
	frame, size, err := wsframe.ParseHeader(b)
	switch form := b[1] & wsframe.MaskLength; {
	case form >= wsframe.Length16 && h.name.control():
		return faultControl
	case !frame.HasLength:
		return short
	case form == wsframe.Length16 && frame.Length < wsframe.Length16, form == wsframe.Length64 && frame.Length < 1<<16:
		return faultLength
	case frame.Length > maxFrame:
		return faultSize
	case err != nil:
		return short
	}

	h.masked = b[1]&wsframe.FlagMasked != 0
	h.key = frame.Key
	h.size = size
	h.len = int(frame.Length)
	return ok
}
