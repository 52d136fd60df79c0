package tun

import (
	"net/netip"
	"os"
	"time"
)

// Config describes an interface. The zero value creates sheaf0, or the first free number,
// without an address.
type Config struct {
	Name      string         // The name has at most 15 bytes. The default is sheafN.
	Addresses []netip.Prefix // Each address includes its prefix length.
	MTU       int            // The range is 576 (1280 with IPv6) to 65535. Zero selects the default.
	Fallback  uint32         // If not zero, each route gets a lasting unreachable route with this metric.
	Metric    uint32         // Zero selects the kernel's default route metric, or the best one with Standby.
	Standby   bool           // Routes override the host's own, but only once SetInstalled asks for them.
	Offload   bool           // Super-segments are exchanged with the kernel.
	// Kept is a result of [Interface.Detach], or nil. Open borrows it, and continues its interface. If that interface has
	// another name, first IPv4 address or Offload, Open closes Kept and creates a new one.
	Kept *os.File
}

// Stats holds the counters since Open.
type Stats struct {
	Joined  uint64 // Joined counts packets written as part of a super-segment.
	Refused uint64 // Refused counts packets that were malformed or met a down interface.
	Unsplit uint64 // Unsplit counts reads that could not be split into packets.
}

// A Fault is a difference from the configuration: the interface is down, an address or route is
// missing, or another route takes its packets.
type Fault struct {
	Route netip.Prefix // Route is invalid if the fault concerns the interface or an address.
	What  string

	repair func() error // It is nil if the fault cannot be repaired here.
}

// A Repair reports what Keep has done.
type Repair struct {
	Mended []Fault       // Mended lists the repaired faults.
	Err    error         // Err explains the rest. It wraps ErrGone if the interface was removed.
	Pause  time.Duration // Pause is the minimum time until the next repair.
}

// HostNetworks is a snapshot from a Host. The caller owns the slices.
type HostNetworks struct {
	Own    []netip.Prefix // Own lists the local and broadcast addresses.
	Routed []netip.Prefix // Routed lists the main table's destinations, without default routes.
}

// prioUser6 is the default metric of an IPv6 route (IP6_RT_PRIO_USER). In IPv4 it is 0.
const prioUser6 = 1024

// priority returns the metric of the route for p, given Config.Metric and Config.Standby.
func priority(p netip.Prefix, metric uint32, standby bool) int {
	switch {
	case metric != 0 || p.Addr().Is4():
		return int(metric)
	case standby:
		return 1 // IPv6 has no metric 0.
	}
	return prioUser6
}

// GivesWay reports whether a host route with the metric other yields to the route of a standby
// interface. Only IPv4 can put a route before another with the same metric.
func GivesWay(p netip.Prefix, other int, metric uint32) bool {
	own := priority(p, metric, true)
	return other > own || (other == own && p.Addr().Is4())
}

// KernelPrefixes returns the prefixes of the kernel routes that stand for the given ones. A default
// route becomes its two halves, which win against the host's default route without replacing it.
func KernelPrefixes(prefixes ...netip.Prefix) (parts []netip.Prefix) {
	for _, p := range prefixes {
		if p.Bits() != 0 {
			parts = append(parts, p)
			continue
		}

		b := p.Addr().AsSlice()
		b[0] = 0x80
		upper, _ := netip.AddrFromSlice(b)
		parts = append(parts, netip.PrefixFrom(p.Addr(), 1), netip.PrefixFrom(upper, 1))
	}
	return parts
}

// An Exemption describes packets from this host that must not enter the interface, because they
// carry the tunnel itself. An invalid address or a zero port matches any.
type Exemption struct {
	Proto         uint8 // Proto is the IP protocol number of TCP or UDP.
	Local, Remote netip.AddrPort
}

// A Plan describes the routes of an interface for [Check].
type Plan struct {
	Routes   []netip.Prefix
	Optional []netip.Prefix // A failure of one of these routes is only a warning.
	Replaces string         // Replaces names an interface that will be gone by then, if any.
}
