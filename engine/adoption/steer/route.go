package steer

import (
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// This file has the methods of a Site that the packet paths call.

// A Verdict says what becomes of a host's packet for which no peer has a route.
type Verdict uint8

const (
	// Unrelated means that the packet is not for an adopted server.
	Unrelated Verdict = iota
	// ToHub sends the packet to the hub in use.
	ToHub
	// ToStack gives the packet to the gateway's TCP stack, which passes new connections to [Site.Serve].
	ToStack
	// Taken means that the site has answered or dropped the packet.
	Taken
)

// Route returns the verdict for a host's packet, which is borrowed. The site may be nil.
func (s *Site) Route(now time.Duration, h *ip.Header) Verdict {
	if h.Proto != ip.TCP {
		return Unrelated
	}
	src, dst := h.Ports()
	v := s.server(netip.AddrPortFrom(h.Dst(), dst))
	segment := header.TCP(h.Payload())
	if v == nil || len(segment) < header.TCPMinimumSize || int(segment.DataOffset()) > len(segment) {
		return Unrelated
	}
	client := netip.AddrPortFrom(h.Src(), src)
	if s.ignores(v, client.Addr()) {
		return Unrelated
	}
	now = s.shift(now)
	var verdict Verdict
	var reply []byte
	if segment.Flags()&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) == header.TCPFlagSyn {
		verdict, reply = v.admitSYN(now, client, segment, s.handlingOf(v, client))
		s.Wake()
	} else {
		verdict, reply = v.admit(now, client, segment)
		if verdict == Taken && reply == nil && s.cfg.Direct != nil { // It may belong to a direct connection.
			s.Wake()
		}
	}
	if reply != nil {
		s.cfg.ToClient(reply)
	}
	return verdict
}

// IsForHost reports whether a packet that the hub has sent from a server to a client must be delivered
// to the client's host. It reports false if the client's connection ends in the gateway, or has ended.
// The flags are the packet's, and the site may be nil.
func (s *Site) IsForHost(address, client netip.AddrPort, flags header.TCPFlags) bool {
	v := s.server(address)
	if v == nil || !s.Has(address) {
		return true
	}
	isForHost := v.exchangesPackets(client)
	if isForHost && flags.Contains(header.TCPFlagSyn|header.TCPFlagAck) {
		v.passAnswer(client)
	}
	return isForHost
}

// HasServers reports whether any server is adopted or was recently. The site may be nil.
func (s *Site) HasServers() bool { return s != nil && len(*s.servers.Load()) > 0 }

// Has reports whether the hubs may send from a server's address and port. The answer does not depend on the current
// path, because the packets that end a connection arrive after a fall-back. The site may be nil.
func (s *Site) Has(address netip.AddrPort) bool {
	v := s.server(address)
	return v != nil && v.hasHadSources.Load()
}

// Carries reports whether new connections to a server use the tunnel. The site may be nil.
func (s *Site) Carries(address netip.AddrPort) bool {
	v := s.server(address)
	return v != nil && v.carries()
}
