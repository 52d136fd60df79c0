package layer4

import (
	"net/netip"

	"sheaf/netstack"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// quoteOffset is where an ICMP error quotes the original packet (RFC 792; RFC 4443 section 3).
const quoteOffset = 8

// ConnectionOf returns the source and destination of a TCP segment. For an ICMP error about a segment, it returns
// them as if the packet were the answer to that segment. It reports false for any other packet, and for those that
// a stack in the gateway cannot take: fragments, and packets with an IPsec Authentication Header.
func ConnectionOf(h *ip.Header) (from, to netip.AddrPort, ok bool) {
	if h.Fragment.Part() || h.Authenticated {
		return from, to, false
	}
	if h.Proto == ip.TCP {
		src, dst := h.Ports()
		return netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst), true
	}
	quotedSource, _, isError := netstack.Quoted(h.Packet)
	if !isError || quotedSource != h.Dst() {
		return from, to, false
	}
	var quote ip.Header
	if quote.Parse(h.Payload()[quoteOffset:]) != nil || quote.Proto != ip.TCP {
		return from, to, false
	}
	src, dst := quote.Ports()
	return netip.AddrPortFrom(quote.Dst(), dst), netip.AddrPortFrom(quote.Src(), src), true
}

// TCPFlow returns what [parsers.KeyOf] returns for a segment from src to dst.
func TCPFlow(src, dst netip.AddrPort) parsers.FlowKey {
	key := parsers.FlowKey{SrcPort: src.Port(), DstPort: dst.Port(), Proto: ip.TCP, Version: 6}
	if src.Addr().Is4() {
		key.Version = 4
	}
	copy(key.Src[:], src.Addr().AsSlice())
	copy(key.Dst[:], dst.Addr().AsSlice())
	return key
}
