// Package layer4 reads the transport fields that the gateway's filters and monitors look at.
package layer4

import (
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// TCPFlags returns the flags of a TCP segment, or zero if the packet does not contain any.
func TCPFlags(h *ip.Header) header.TCPFlags {
	if b := h.Payload(); h.Proto == ip.TCP && h.Fragment != ip.Later && len(b) > header.TCPFlagsOffset {
		return header.TCP(b).Flags()
	}
	return 0
}

// Echo reports whether a packet is an ICMP or ICMPv6 echo request or reply.
func Echo(h *ip.Header) (request, reply bool) {
	switch b := h.Payload(); {
	case h.Fragment == ip.Later || len(b) == 0:
	case h.Proto == ip.ICMP:
		return b[0] == byte(header.ICMPv4Echo), b[0] == byte(header.ICMPv4EchoReply)
	case h.Proto == ip.ICMPv6:
		return b[0] == byte(header.ICMPv6EchoRequest), b[0] == byte(header.ICMPv6EchoReply)
	}
	return false, false
}
