package netstack

import (
	"net/netip"
	"time"
)

// What is said to and by a device and its host, on any system.

const minMTU6 = 1280 // bytes, RFC 8200 section 5

// TUNConfig says what device to make. The zero value is a device sheaf0 (or the
// first free number) without an address.
type TUNConfig struct {
	Name      string         // at most 15 bytes; "" is sheafN
	Addresses []netip.Prefix // the device's own, with the length of their subnet
	MTU       int            // bytes, 576 (1280 with an IPv6 address) to 65535; 0 is DefaultMTU
	Fallback  uint32         // metric of routes that refuse what AddRoute's are for while those are not there, Close or no Close; 0: none
	Metric    uint32         // of AddRoute's routes; 0 is the kernel's default, with Standby the best
	Standby   bool           // the host's own routes stand by: AddRoute's go before them, and only while Select says so
	Offload   bool           // exchange super-segments with the kernel; see the package documentation
}

// TUNStats counts since OpenTUN.
type TUNStats struct {
	Joined  uint64 // packets that Write gave to the kernel inside a super-segment
	Refused uint64 // packets that the kernel did not take: malformed, or the device is down
	Unsplit uint64 // reads that were dropped because Read could not make packets of them
}

// A Fault is something about the device that is not as it was made: it is down,
// or lacks an address or a route, or another route has its packets.
type Fault struct {
	Route netip.Prefix // the route of AddRoute that it is about; invalid for the device and its addresses
	What  string

	mend func() error // nil where that is not up to the device
}

// A Repair tells what Keep did.
type Repair struct {
	Mended []Fault       // what it put back
	Err    error         // why not all; wraps ErrGone where the device is no more
	Pause  time.Duration // how long it leaves what is broken next; it grows with every repair
}

// HostNetworks are what a Host knows at one moment. The slices are the caller's.
type HostNetworks struct {
	Own    []netip.Prefix // what the machine itself receives: its addresses, and broadcasts on its links
	Routed []netip.Prefix // what its main table has a route to, default routes aside
}

// prioUser6 is the metric of an IPv6 route where none is given (IP6_RT_PRIO_USER); of
// an IPv4 route it is 0.
const prioUser6 = 1024

// priority returns the metric of a device's route for p, by those fields of its TUNConfig.
func priority(p netip.Prefix, metric uint32, standby bool) int {
	switch {
	case metric != 0 || p.Addr().Is4():
		return int(metric)
	case standby:
		return 1 // IPv6 has no 0
	}
	return prioUser6
}

// GivesWay tells whether the host's route for p, of the metric other, gives way to that of
// a device with TUNConfig.Standby and this TUNConfig.Metric. Only in IPv4 can a route be
// put before another of the same metric.
func GivesWay(p netip.Prefix, other int, metric uint32) bool {
	own := priority(p, metric, true)
	return other > own || other == own && p.Addr().Is4()
}
