//go:build linux

package tun

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A route is an entry of a kernel routing table.
type route struct {
	prefix                netip.Prefix
	table, metric         uint32
	link                  int // link is zero unless the route uses exactly one interface.
	kind, protocol, scope uint8
	sourceBits, tos       uint8
	onLink                bool
	// extra holds the encoded attributes that are needed only to copy the route, such as its next hops.
	extra string
}

// parseRoute decodes a struct rtmsg with its attributes. It reports false for anything but an IP
// route, such as a cached path MTU.
//
//	0       1        2        3    4      5         6      7     8      12
//	family  dst_len  src_len  tos  table  protocol  scope  type  flags  attributes
func parseRoute(m []byte) (r route, ok bool) {
	if len(m) < unix.SizeofRtMsg || (m[0] != unix.AF_INET && m[0] != unix.AF_INET6) {
		return r, false
	}

	flags := uint32Of(m[8:])
	r = route{
		sourceBits: m[2],
		tos:        m[3],
		table:      uint32(m[4]),
		protocol:   m[5],
		scope:      m[6],
		kind:       m[7],
		onLink:     flags&unix.RTNH_F_ONLINK != 0,
	}
	// A default route has no RTA_DST.
	dst := netip.IPv4Unspecified()
	if m[0] == unix.AF_INET6 {
		dst = netip.IPv6Unspecified()
	}

	var extra []byte
	for kind, value := range attributes(m[unix.SizeofRtMsg:]) {
		switch kind {
		case unix.RTA_DST:
			dst, _ = netip.AddrFromSlice(value)
		case unix.RTA_TABLE:
			r.table = uint32Of(value)
		case unix.RTA_PRIORITY:
			r.metric = uint32Of(value)
		case unix.RTA_OIF:
			if !r.discards() { // IPv6 lists such routes on the loopback interface.
				r.link = int(uint32Of(value))
			}
		case unix.RTA_MULTIPATH:
			extra = appendAttribute(extra, kind, value)
			clearHopStates(extra[len(extra)-len(value)-padding(len(value)):])
		case unix.RTA_PREF:
			// IPv6 also lists the default, which is zero. The route would then differ from the one that was added.
			if len(value) > 0 && value[0] != 0 {
				extra = appendAttribute(extra, kind, value)
			}
		case unix.RTA_SRC, unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_PREFSRC,
			unix.RTA_METRICS, unix.RTA_ENCAP_TYPE, unix.RTA_ENCAP:
			extra = appendAttribute(extra, kind, value)
		}
	}

	r.prefix = netip.PrefixFrom(dst, int(m[1]))
	r.extra = string(extra)
	return r, r.prefix.IsValid() && flags&unix.RTM_F_CLONED == 0
}

// clearHopStates clears the flags of each struct rtnexthop that the kernel reports but does not accept.
func clearHopStates(hops []byte) {
	for at := 0; at+unix.SizeofRtNexthop <= len(hops); {
		hops[at+2] &= unix.RTNH_F_ONLINK
		at += max(unix.SizeofRtNexthop, int(binary.NativeEndian.Uint16(hops[at:])))
	}
}

// message is the inverse of parseRoute.
func (r route) message() []byte {
	var flags uint32
	if r.onLink {
		flags = unix.RTNH_F_ONLINK
	}

	m := []byte{
		byte(family(r.prefix.Addr())), byte(r.prefix.Bits()), r.sourceBits,
		r.tos, unix.RT_TABLE_UNSPEC, r.protocol, r.scope, r.kind,
	}
	m = binary.NativeEndian.AppendUint32(m, flags)
	m = appendAttribute(m, unix.RTA_DST, r.prefix.Addr().AsSlice())
	m = appendUint32Attribute(m, unix.RTA_TABLE, r.table)
	m = appendUint32Attribute(m, unix.RTA_PRIORITY, r.metric)
	if r.link != 0 {
		m = appendUint32Attribute(m, unix.RTA_OIF, uint32(r.link))
	}
	return append(m, r.extra...)
}

// A routeKey holds the fields of a route that the kernel lists exactly as they were added.
type routeKey struct {
	prefix        netip.Prefix
	table, metric uint32
	link          int
	kind          uint8
}

func (r route) key() routeKey { return routeKey{r.prefix, r.table, r.metric, r.link, r.kind} }

// source returns the address that the host's own packets get on the route, or the zero value.
func (r route) source() netip.Addr { return r.address(unix.RTA_PREFSRC) }

// senders returns the sources to which an IPv6 route is limited. It is invalid for a route that has no such limit.
func (r route) senders() netip.Prefix {
	return netip.PrefixFrom(r.address(unix.RTA_SRC), int(r.sourceBits))
}

// address returns the value of an attribute in extra, or the zero value.
func (r route) address(attribute uint16) (a netip.Addr) {
	for kind, value := range attributes([]byte(r.extra)) {
		if kind == attribute {
			a, _ = netip.AddrFromSlice(value)
		}
	}
	return a
}

// nextHop returns the encoded attributes that say where the route sends a packet on its link.
func (r route) nextHop() string {
	var hop []byte
	for kind, value := range attributes([]byte(r.extra)) {
		switch kind {
		case unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_MULTIPATH, unix.RTA_ENCAP_TYPE, unix.RTA_ENCAP:
			hop = appendAttribute(hop, kind, value)
		}
	}
	return string(hop)
}

func (r route) discards() bool {
	return r.kind == unix.RTN_UNREACHABLE || r.kind == unix.RTN_BLACKHOLE || r.kind == unix.RTN_PROHIBIT
}

func (r route) isSpare() bool { return r.discards() && r.metric > uint32(priority(r.prefix, 0, false)) }

func (r route) isFallback() bool {
	return r.kind == unix.RTN_UNREACHABLE && r.protocol == fallbackProtocol
}

func (r route) isConnected() bool {
	return r.kind == unix.RTN_UNICAST && r.protocol == unix.RTPROT_KERNEL
}

func (r route) isOnward() bool { return r.kind == unix.RTN_UNICAST && r.protocol != unix.RTPROT_KERNEL }

// IsSpare reports whether r discards packets and yields to a TUN route for the same prefix.
func IsSpare(r *netlink.Route) bool { return classOf(r).isSpare() }

// IsFallback reports whether r is a fallback route of any gateway.
func IsFallback(r *netlink.Route) bool { return classOf(r).isFallback() }

// IsOnward reports whether r leads to a network that is not directly connected.
func IsOnward(r *netlink.Route) bool { return classOf(r).isOnward() }

// classOf converts only the address family, type, protocol and metric of r, which is enough to classify it.
func classOf(r *netlink.Route) route {
	zero := netip.IPv4Unspecified()
	if r.Family == netlink.FAMILY_V6 {
		zero = netip.IPv6Unspecified()
	}
	return route{
		prefix:   netip.PrefixFrom(zero, 0),
		kind:     uint8(r.Type),
		protocol: uint8(r.Protocol),
		metric:   uint32(r.Priority),
	}
}

func family(a netip.Addr) int {
	if a.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}
