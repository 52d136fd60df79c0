package forecast

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
	"sheaf/tools/replay/tlsshape"
)

// A service is the server's end of a conversation.
type service struct {
	netip.AddrPort
	proto uint8
}

// A packet is what a network needs to know about a captured one. The addresses of a malformed packet are invalid.
type packet struct {
	client     netip.Addr
	clientPort uint16
	server     service
	from       tlsshape.End
	size       int
	ttl        uint8
	// isTruncated is set if only the start of the packet was captured.
	isTruncated bool
	// tcp is nil unless the packet has a whole TCP header, and data is the payload of TCP or UDP.
	// Both are borrowed from the packet.
	tcp  header.TCP
	data []byte
}

// parsePacket parses a packet that a client sends or receives.
func parsePacket(client netip.Addr, b []byte) packet {
	p := packet{size: len(b)}
	var h ip.Header
	if h.ParseShallow(b) != nil {
		return p
	}
	clientPort, serverPort := h.Ports()
	server := h.Dst()
	// On a loopback interface, only the ports tell the two ends apart.
	if h.Src() != client || (server == client && clientPort < serverPort) {
		p.from = tlsshape.Server
		server = h.Src()
		clientPort, serverPort = serverPort, clientPort
	}
	p.client = client
	p.clientPort = clientPort
	p.server = service{netip.AddrPortFrom(server, serverPort), h.Proto}
	if server.Is4() {
		p.ttl = header.IPv4(b).TTL()
	} else {
		p.ttl = header.IPv6(b).HopLimit()
	}
	switch segment := h.Payload(); {
	case h.Fragment != ip.Whole:
	case h.Proto == ip.UDP && len(segment) >= header.UDPMinimumSize:
		p.data = segment[header.UDPMinimumSize:]
	case h.Proto == ip.TCP && len(segment) >= header.TCPMinimumSize:
		if offset := int(header.TCP(segment).DataOffset()); offset >= header.TCPMinimumSize && offset <= len(segment) {
			p.tcp = segment
			p.data = segment[offset:]
		}
	}
	return p
}

func (p *packet) sender() netip.Addr {
	if p.from == tlsshape.Server {
		return p.server.Addr()
	}
	return p.client
}

// hasData reports whether the packet has a payload, which a truncated one is taken to have.
func (p *packet) hasData() bool { return len(p.data) > 0 || p.isTruncated }
