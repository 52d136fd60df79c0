package socket

import (
	"net"
	"net/netip"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// AddrPort converts a UDP or TCP address and unmaps IPv4. Any other address yields zero.
func AddrPort(a net.Addr) netip.AddrPort {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		addr := a.AddrPort()
		return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
	}
	return netip.AddrPort{}
}

// IP returns the IP address of a UDP or TCP address.
func IP(a net.Addr) netip.Addr { return AddrPort(a).Addr() }

// ipHeader returns the size of the IP header of a packet to or from a.
func ipHeader(a netip.Addr) int {
	if a.Unmap().Is6() {
		return ipv6.HeaderLen
	}
	return ipv4.HeaderLen
}

// UDPHeaders returns the size of the IP and UDP headers of a packet to or from a.
func UDPHeaders(a netip.Addr) int { return ipHeader(a) + 8 }

// FromSource returns the control message that sends a packet from a local address. A host
// with several addresses must answer from the one that the peer dialed.
func FromSource(local netip.Addr) []byte {
	switch {
	case !local.IsValid() || local.IsUnspecified():
		return nil
	case local.Is4():
		return (&ipv4.ControlMessage{Src: local.AsSlice()}).Marshal()
	default:
		return (&ipv6.ControlMessage{Src: local.AsSlice()}).Marshal()
	}
}

// Destination returns the address that a packet was sent to, or zero if its control
// messages do not say.
func Destination(oob []byte) netip.Addr {
	var v4 ipv4.ControlMessage
	var v6 ipv6.ControlMessage
	if v4.Parse(oob) == nil && v4.Dst != nil {
		v6.Dst = v4.Dst
	} else if v6.Parse(oob) != nil {
		return netip.Addr{}
	}
	addr, _ := netip.AddrFromSlice(v6.Dst)
	return addr.Unmap()
}
