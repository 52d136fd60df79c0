//go:build !slim

package firsthop

import (
	"encoding/binary"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"

	"sheaf/parsers/ip"
)

// These masks apply to the flags and fragment offset field of an IPv4 header (RFC 791 section 3.1).
const (
	dontFragment  = 0x4000
	moreFragments = 0x2000
	offsetMask    = 0x1fff // in units of 8 bytes
)

// mayFragment reports whether h is an IPv4 packet with a valid header and DF clear.
func mayFragment(h *ip.Header) bool {
	return h.Version == 4 && h.Len != 0 && binary.BigEndian.Uint16(h.Packet[6:])&dontFragment == 0
}

// fragment splits an IPv4 packet into fragments that fit mtu (RFC 791 section 3.2), and passes them to emit in
// order. emit borrows each fragment for the call. Fragments after the first carry only the options whose "copied"
// flag is set.
func fragment(h *ip.Header, mtu int, emit func(packet []byte)) {
	fields := binary.BigEndian.Uint16(h.Packet[6:])
	total := min(h.Total(), len(h.Packet))
	data := h.Packet[h.Len:max(total, h.Len)]
	head := append(make([]byte, 0, mtu), h.Packet[:h.Len]...)
	offset := fields & offsetMask
	for len(data) > 0 {
		n := len(data)
		flags := fields &^ offsetMask
		if room := mtu - len(head); n > room {
			n = room &^ 7
			flags |= moreFragments
		}
		binary.BigEndian.PutUint16(head[2:], uint16(len(head)+n))
		binary.BigEndian.PutUint16(head[6:], flags|offset&offsetMask)
		binary.BigEndian.PutUint16(head[10:], 0)
		binary.BigEndian.PutUint16(head[10:], ^checksum.Checksum(head, 0))
		emit(append(head, data[:n]...))
		data = data[n:]
		offset += uint16(n / 8)
		if len(head) == h.Len {
			head = copiedOptions(head)
		}
	}
}

// copiedOptions rewrites the first fragment's header in place for use in later fragments. It keeps the options
// whose "copied" flag is set, and pads with End of Option List (RFC 791 section 3.1).
func copiedOptions(head []byte) []byte {
	options := head[ip.MinIPv4:]
	kept := head[:ip.MinIPv4]
	for len(options) > 0 && options[0] != 0 {
		n := 1
		if options[0] != 1 { // Only the No Operation option lacks a length byte.
			if len(options) < 2 || options[1] < 2 || int(options[1]) > len(options) {
				break
			}
			n = int(options[1])
		}
		if options[0]&0x80 != 0 {
			kept = append(kept, options[:n]...)
		}
		options = options[n:]
	}
	for len(kept)%4 != 0 {
		kept = append(kept, 0)
	}
	kept[0] = 0x40 | byte(len(kept)/4)
	return kept
}
