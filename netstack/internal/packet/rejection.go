package packet

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/tcpsegment"
	"sheaf/parsers/ip"
)

// rejectionTTL distinguishes a gateway's own rejection from that of a firewall behind it, whose
// packets lose at least one hop before they enter the tunnel (as in RFC 5082).
const rejectionTTL = 255

// AppendRejection appends a gateway's answers to a packet that its policy denies. report is dst with
// an ICMP "administratively prohibited" error, or nil if the packet must not be answered. reset
// follows it in memory, and is nil unless the packet is a SYN.
func AppendRejection(dst, packet []byte) (report, reset []byte) {
	var h ip.Header
	_ = h.Parse(packet) // AppendUnreachable refuses a malformed packet.
	// The link may be metered, so only the headers are quoted.
	report = AppendUnreachable(dst, packet[:min(len(packet), h.Len+header.TCPMinimumSize)], Prohibited, h.Dst())
	switch {
	case report == nil:
		return nil, nil
	case h.Version == 6:
		header.IPv6(report[len(dst):]).SetHopLimit(rejectionTTL)
	default:
		v4 := header.IPv4(report[len(dst):])
		v4.SetTTL(rejectionTTL)
		v4.SetChecksum(0)
		v4.SetChecksum(^v4.CalculateChecksum())
	}
	syn := header.TCP(h.Payload())
	if h.Proto != ip.TCP || len(syn) < header.TCPMinimumSize ||
		syn.Flags()&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn {
		return report, nil
	}
	both := tcpsegment.Append(report, h.Dst(), h.Src(), &header.TCPFields{
		SrcPort: syn.DestinationPort(), DstPort: syn.SourcePort(), AckNum: syn.SequenceNumber() + 1,
		DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagRst | header.TCPFlagAck,
	})
	return both[:len(report)], both[len(report):]
}

// Rejected returns the destination that a report from [AppendRejection] is about. The port is zero
// if the protocol has none.
func Rejected(h *ip.Header) (to netip.AddrPort, ok bool) {
	switch m := h.Payload(); {
	case len(m) < lenICMP || h.Fragment == ip.Later:
	case h.Version == 4 && h.Proto == ip.ICMP:
		ok = m[0] == typeUnreachable && m[1] == codes4[Prohibited] && header.IPv4(h.Packet).TTL() == rejectionTTL
	case h.Version == 6 && h.Proto == ip.ICMPv6:
		ok = m[0] == byte(header.ICMPv6DstUnreachable) &&
			m[1] == codes6[Prohibited] &&
			header.IPv6(h.Packet).HopLimit() == rejectionTTL
	}
	var quote ip.Header
	if !ok || quote.Parse(h.Payload()[lenICMP:]) != nil || quote.Dst() != h.Src() {
		return to, false
	}
	_, port := quote.Ports()
	return netip.AddrPortFrom(quote.Dst(), port), true
}
