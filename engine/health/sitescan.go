package health

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/cidr"
)

// pushPort is the port of XMPP over TLS, on which every Apple device also keeps a connection to its vendor.
const pushPort = 5223

// A SiteScan finds the connections that its host makes or forwards to remote brokers outside the tunnel.
type SiteScan struct {
	*ScannedHost
	// Hubs holds the addresses and ports of the tunnel's own connections.
	Hubs []netip.AddrPort
	// LANs holds the networks that the host reaches without its default routers.
	LANs []netip.Prefix
	// Containers holds those of the host's own containers.
	Containers []netip.Prefix
	// IsTunnelled reports whether an address is in a peer's subnets.
	IsTunnelled func(netip.Addr) bool
	// Forwards is set if the host routes packets for others.
	Forwards bool

	// Adopted has the path to each adopted server, and Subnets the site's subnets that the hub knows.
	Adopted []status.Steering
	Subnets []netip.Prefix

	tally bypassTally
	// unheard is a server to which a local program has a socket that has received nothing since the gateway started.
	unheard netip.AddrPort
}

// Find examines a connection.
func (s *SiteScan) Find(c hostconns.Conn) {
	client := c.Client.Addr()
	adopted := slices.IndexFunc(s.Adopted, func(a status.Steering) bool { return a.Server == c.Server })
	if !s.leavesOutside(c) || (adopted < 0 && !s.isRemote(c)) {
		return
	}
	b := Bypassing{Server: c.Server, Adopt: c.Server.String(), IsHub: s.isHub(c.Server.Addr())}
	// A site needs no subnet for its containers, unless it has had to leave them out.
	isLeftOut := adopted >= 0 && len(s.Adopted[adopted].From) > 0 && !contains(s.Adopted[adopted].From, client)
	countsAsOwn := s.IsOwn(client) || (contains(s.Containers, client) && !isLeftOut)
	if !countsAsOwn && !contains(s.Subnets, client) {
		b.LAN = "PREFIX"
		if lan := s.lanOf(client); lan.IsValid() {
			b.LAN = lan.String()
		}
	}
	if adopted >= 0 {
		switch path := s.Adopted[adopted]; {
		case b.LAN != "":
			b.Cause = UnknownLAN
		case c.Closed, path.Tunnel && (s.IsOwn(client) || contains(path.From, client)):
			return // The kernel's tables look the same for a connection in the tunnel.
		default:
			b.Cause = DirectPath
			b.Why = path.Why
		}
	}
	if b.Cause == NotAdopted && s.IsOwn(client) && c.Idle >= s.Uptime { // The server may be gone.
		s.unheard = c.Server
		return
	}
	s.tally.add(c, b)
}

// leavesOutside reports whether a connection leaves this host, and neither uses the tunnel's routes nor is the tunnel.
func (s *SiteScan) leavesOutside(c hostconns.Conn) bool {
	staysInside := func(a netip.Addr) bool { return s.IsOwn(a) || s.IsTunnelled(a) }
	return !staysInside(c.Server.Addr()) &&
		!staysInside(c.Target.Addr()) &&
		!s.IsTunnelled(c.Client.Addr()) &&
		!slices.Contains(s.Hubs, c.Server)
}

// isRemote reports whether a connection crosses the link that the tunnel uses.
func (s *SiteScan) isRemote(c hostconns.Conn) bool {
	client, server := c.Client.Addr(), c.Target.Addr()
	if s.isHub(server) {
		return true
	}
	if c.Server.Port() == pushPort || !server.IsGlobalUnicast() {
		return false
	}
	if lan := s.lanOf(server); lan.IsValid() {
		isUplink := slices.ContainsFunc(s.Hubs, func(hub netip.AddrPort) bool { return lan.Contains(hub.Addr()) })
		isNeighbour := lan.Contains(client) && !s.IsOwn(client)
		return isUplink && cidr.IsPublic(server) && !isNeighbour
	}
	// A private address is in another network of the site, unless the hub has one too.
	return cidr.IsPublic(server) ||
		slices.ContainsFunc(s.Hubs, func(hub netip.AddrPort) bool { return !cidr.IsPublic(hub.Addr()) })
}

func (s *SiteScan) isHub(a netip.Addr) bool {
	return slices.ContainsFunc(s.Hubs, func(hub netip.AddrPort) bool { return hub.Addr() == a })
}

// lanOf returns the smallest of the LANs that contains an address, or the zero value.
func (s *SiteScan) lanOf(a netip.Addr) (lan netip.Prefix) {
	for _, p := range s.LANs {
		if p.Contains(a) && p.Bits() > lan.Bits() {
			lan = p
		}
	}
	return lan
}

func contains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Evidence returns the result of a scan.
func (s *SiteScan) Evidence(gaps ScanGaps, obstacle Obstacle) *Bypass {
	e := &Bypass{Obstacle: obstacle}
	s.tally.report(e)
	for _, a := range s.Adopted {
		if !e.Adopts {
			e.Adopts = true
			e.Paths = new(status.Paths)
		}
		for _, d := range a.LockedOut {
			e.Lockouts = append(e.Lockouts, Lockout{
				Server:        a.Server,
				Client:        d.Address,
				IsInHandshake: d.IsInHandshake,
			})
		}
		e.Paths.Direct += a.Direct
		e.Paths.DirectWhy = waycount.JoinReasons(e.Paths.DirectWhy, a.DirectWhy)
	}
	switch {
	case gaps.Own != nil:
		e.Unchecked = fmt.Sprint("not checked: ", gaps.Own)
	case gaps.Forwarded != nil && s.Forwards:
		e.Unchecked = fmt.Sprint("the connections that this host forwards were not checked: ", gaps.Forwarded)
	case s.unheard.IsValid():
		e.Unchecked = fmt.Sprintf("not enough traffic yet: "+
			"a program here is connected to %v beside the tunnel, but has received nothing since the gateway started",
			s.unheard)
	}
	return e
}
