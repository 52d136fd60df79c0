package ip

import "encoding/binary"

// These are the extension headers that the parser skips (RFC 8200 section 4). After others, such as ESP (50) and
// mobility (135), the data is unreadable or absent.
const (
	hopByHop       = 0
	routing        = 43
	fragmentHeader = 44
	authentication = 51 // AH, RFC 4302
	destination    = 60
)

// maxExtensions limits the extension headers of a packet, not counting a fragment header. RFC 8200 section 4.1
// allows five other kinds, one of them twice, so a packet with more is not worth the CPU time.
const maxExtensions = 8

const (
	lenExtension = 8  // the minimum size of an extension header, and the size of a fragment header
	minAH        = 12 // the size of AH without its integrity check value, RFC 4302 section 2
)

// walk skips the extension headers that follow the IPv6 header.
func (h *Header) walk(b []byte, shallow bool) error {
	for n := 0; ; n++ {
		switch h.Proto {
		case hopByHop:
			if h.Len != MinIPv6 { // section 4.1
				return errHopByHop
			}
		case routing, destination:
		case fragmentHeader:
			if h.Fragment != Whole {
				return errFragment
			}
			n-- // The fragment header does not count towards maxExtensions.
		case authentication:
			if shallow {
				return nil
			}
			h.Authenticated = true
		default:
			return nil
		}
		if n == maxExtensions {
			return errMany
		}
		if err := h.step(b[h.Len:]); err != nil {
			return err
		}
		if h.Fragment == Later || (shallow && h.Fragment != Whole) {
			return nil
		}
	}
}

// step skips the extension header at the start of b.
func (h *Header) step(b []byte) error {
	if len(b) < lenExtension {
		return errExtension
	}
	size := lenExtension
	switch h.Proto {
	case fragmentHeader:
		h.Fragment = fragment(b[3]&1 != 0, binary.BigEndian.Uint16(b[2:])>>3)
		if h.Fragment == Whole {
			h.Fragment = Atomic
		}
	case authentication: // Its length field is in 32-bit words, minus 2.
		size = (int(b[1]) + 2) * 4
		if size < minAH {
			return errAH
		}
	default:
		size += int(b[1]) * 8
	}
	if len(b) < size {
		return errExtension
	}
	h.Proto = b[0]
	h.Len += size
	return nil
}
