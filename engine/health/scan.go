package health

import (
	"net/netip"
	"time"

	"sheaf/engine/host/hostconns"
)

// maxIdle is the silence after which a connection no longer counts. The kernel keeps that of a device which
// has lost its power for days, and one that is this quiet costs next to nothing.
const maxIdle = 10 * time.Minute

// A ScannedHost describes what both ends know about their host.
type ScannedHost struct {
	// IsOwn reports whether an address is the host's, and IsBroker whether a port is that of a pub-sub protocol.
	IsOwn    func(netip.Addr) bool
	IsBroker func(port uint16) bool
	// Uptime is the gateway's. Connections that closed before it started do not count.
	Uptime time.Duration
	// Sockets and Tracked are those of package hostconns.
	Sockets, Tracked func(yield func(hostconns.Conn)) error
}

// ScanGaps says why connections could not be seen.
type ScanGaps struct{ Own, Forwarded error }

// ScanConns passes each recent connection to a broker's port to the given functions, once.
// An attempt to connect carries no traffic, and is left out.
func ScanConns(h *ScannedHost, finders ...func(hostconns.Conn)) ScanGaps {
	pass := func(c hostconns.Conn) {
		isRecent := c.Idle < maxIdle && (!c.Closed || c.Idle < h.Uptime)
		if isRecent && c.Handshake == hostconns.Complete {
			for _, find := range finders {
				find(c)
			}
		}
	}
	// A socket knows best when it last had data. But a closed one lingers only at the end that closed first,
	// so connection tracking is the better source for those.
	tracked := func(wanted func(hostconns.Conn) bool) error {
		return h.Tracked(func(c hostconns.Conn) {
			if h.IsBroker(c.Server.Port()) && wanted(c) {
				pass(c)
			}
		})
	}
	hasSocket := func(c hostconns.Conn) bool {
		return !c.Closed && (h.IsOwn(c.Client.Addr()) || h.IsOwn(c.Target.Addr()))
	}
	var gaps ScanGaps
	gaps.Forwarded = tracked(func(c hostconns.Conn) bool { return !hasSocket(c) })
	gaps.Own = h.Sockets(func(c hostconns.Conn) {
		if h.IsBroker(c.Server.Port()) && (!c.Closed || gaps.Forwarded != nil) {
			pass(c)
		}
	})
	if gaps.Own != nil && gaps.Forwarded == nil { // OpenWrt cannot list its sockets by default.
		gaps.Own = tracked(hasSocket)
	}
	return gaps
}
