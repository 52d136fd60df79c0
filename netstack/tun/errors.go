package tun

import (
	"errors"
	"fmt"
	"net/netip"
)

// Errors from this package wrap one of these if the cause is known.
var (
	ErrPermission = errors.New("not permitted")
	ErrNoTUN      = errors.New("no TUN driver")
	ErrInUse      = errors.New("already in use")
	ErrMTU        = errors.New("MTU out of range")
	ErrName       = errors.New("invalid interface name")
	ErrAddress    = errors.New("not a usable address")
	ErrNoIPv6     = errors.New("IPv6 is disabled")
	ErrNoRoute    = errors.New("no such route")
	ErrGone       = errors.New("removed by another program")
)

// An OverlapError reports that the host already has a route for the same prefix, or a more
// specific one that would take some of its packets.
type OverlapError struct {
	Prefix netip.Prefix // Prefix is the requested route.
	Other  netip.Prefix // Other is the existing route, which the remaining fields describe.
	Device string       // Device is empty if the route has no single interface.
	Onward bool         // Onward is true if the route could serve as a standby.
	Metric int
}

func (e *OverlapError) Error() string {
	by := "the routing table"
	if e.Device != "" {
		by = "interface " + e.Device
	}

	if e.Prefix == e.Other && e.Onward {
		return fmt.Sprintf(`route %s: %s already has this prefix; remove one of the two routes, or use the existing one unencrypted while the peer is down: set fallback = "plain" in [tun], with no metric or one below %d`,
			e.Prefix, by, e.Metric)
	}
	if e.Prefix == e.Other {
		return fmt.Sprintf("route %s: %s already has this prefix; remove one of the two routes", e.Prefix, by)
	}
	return fmt.Sprintf(
		"route %s: %s has the more specific route %s, whose packets would bypass the tunnel; remove that route or use smaller prefixes",
		e.Prefix, by, e.Other)
}
