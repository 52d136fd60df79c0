package health

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/host/localnet"
	"sheaf/internal/base/cidr"
)

// A HubScan finds the connections that reach its host from its sites outside the tunnel.
type HubScan struct {
	*ScannedHost
	// Endpoint is the name or address at which the sites find the hub, or "". Port is that of its own listener.
	Endpoint string
	Port     uint16
	// OwnerOf returns the site in whose subnets a client is, or nil. It also reports whether the tunnel may have
	// carried the client's connection to the server.
	OwnerOf func(client netip.Addr, server netip.AddrPort) (m *ConnectedSite, isTunnelled bool)

	// byAddress and byNetwork index the sites by their outer addresses, and by the /64 of those that are IPv6.
	byAddress, byNetwork map[netip.Addr][]*ConnectedSite
}

// A ConnectedSite is a site that is connected to a HubScan.
type ConnectedSite struct {
	Name     string
	Outer    netip.Addr // Outer is the address from which its gateway has connected.
	Obstacle Obstacle
	HasNoLAN bool
	// Adopts reports whether the site has adopted a server, under the address that the hub's host sees.
	Adopts func(server netip.AddrPort) bool
	// Settled is how long ago the site should have moved its connections into the tunnel. Until then it is
	// negative, and Why says what the site is waiting for.
	Settled time.Duration
	Why     string
	// Recovered is like Settled, but does not rely on the site's reports. A connection that only Settled takes for
	// abandoned may belong to a quiet device.
	Recovered time.Duration

	tally    bypassTally
	hasQuiet bool
}

// maxSharing limits the sites that are told of a connection from an address that they share.
const maxSharing = 16

// Add adds a site.
func (h *HubScan) Add(m *ConnectedSite) {
	if h.byAddress == nil {
		h.byAddress = map[netip.Addr][]*ConnectedSite{}
		h.byNetwork = map[netip.Addr][]*ConnectedSite{}
	}
	add := func(index map[netip.Addr][]*ConnectedSite, key netip.Addr) {
		if len(index[key]) < maxSharing {
			index[key] = append(index[key], m)
		}
	}
	add(h.byAddress, m.Outer)
	if m.Outer.Is6() {
		add(h.byNetwork, network(m.Outer))
	}
}

// network returns the /64 of an IPv6 address. A cellular router shares that of its uplink with its LAN (RFC 7278).
func network(a netip.Addr) netip.Addr { return netip.PrefixFrom(a, 64).Masked().Addr() }

// Find examines a connection.
func (h *HubScan) Find(c hostconns.Conn) {
	if !h.IsOwn(c.Server.Addr()) || h.IsOwn(c.Client.Addr()) || c.Server.Port() == h.Port {
		return
	}
	if c.Closed && localnet.IsOwnPort(c.Client.Port()) { // The hub tests its broker from the sites' addresses.
		return
	}
	for _, m := range h.sitesOf(c) {
		b := Bypassing{Server: c.Server, Adopt: h.publicName(c), IsHub: true}
		if m.Obstacle == NoObstacle && (m.Adopts(c.Server) || m.Adopts(c.Target)) {
			switch {
			case c.Closed:
				continue
			case isSilentSince(c, m.Settled):
				m.hasQuiet = m.hasQuiet || !isSilentSince(c, m.Recovered)
				continue // The broker may not have noticed yet that the client has moved.
			case m.Settled < 0:
				b.Cause = DirectPath
				b.Why = m.Why
			default:
				b.Cause = NotSteered
			}
		}
		m.tally.add(c, b)
	}
}

// isSilentSince reports whether a moment has passed, and a connection has carried nothing since.
func isSilentSince(c hostconns.Conn, ago time.Duration) bool { return ago >= 0 && c.Idle >= ago }

// sitesOf returns the sites that a client may belong to.
func (h *HubScan) sitesOf(c hostconns.Conn) []*ConnectedSite {
	client := c.Client.Addr()
	m, isTunnelled := h.OwnerOf(client, c.Server)
	switch {
	case isTunnelled:
		return nil
	case m != nil:
		return []*ConnectedSite{m}
	case len(h.byAddress[client]) > 0:
		return h.byAddress[client]
	case client.Is6() && network(client) != network(c.Server.Addr()):
		return h.byNetwork[network(client)]
	}
	return nil
}

// publicName returns the server of a connection as its client knows it. A client on the Internet reaches a
// private address only through a NAT in front of the hub.
func (h *HubScan) publicName(c hostconns.Conn) string {
	if h.Endpoint == "" || cidr.IsPublic(c.Server.Addr()) || !cidr.IsPublic(c.Client.Addr()) {
		return c.Server.String()
	}
	return net.JoinHostPort(h.Endpoint, strconv.Itoa(int(c.Server.Port())))
}

// Evidence returns the result of a scan for a site.
func (h *HubScan) Evidence(m *ConnectedSite, gaps ScanGaps) *Bypass {
	e := &Bypass{Site: m.Name, Obstacle: m.Obstacle, HasNoLAN: m.HasNoLAN, HasQuiet: m.hasQuiet}
	m.tally.report(e)
	switch {
	case gaps.Own != nil:
		e.Unchecked = fmt.Sprint("not checked: ", gaps.Own)
	case !slices.Contains(h.byAddress[m.Outer], m):
		e.Unchecked = "not checked: too many sites share the site's outer address"
	}
	return e
}
