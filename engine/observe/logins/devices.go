package logins

import (
	"net/netip"
	"slices"
)

// A path is shared by the clients that connect from one address to one server.
type path struct {
	client netip.Addr
	server netip.AddrPort
}

func (c *Client) path() path { return path{c.Address, c.Server} }

// Devices returns one client for each device among the clients that match. Every connected client is a device. Many
// devices generate an identifier for each connection, so an address without a connection to a server counts once, with
// its latest client.
func (r Report) Devices(matches func(*Client) bool) (devices []*Client) {
	first := make(map[path]int) // The values index devices.
	for i := range r.Clients {
		c := &r.Clients[i]
		if !matches(c) {
			continue
		}

		key := c.path()
		switch at, isKnown := first[key]; {
		case !isKnown:
			first[key] = len(devices)
			devices = append(devices, c)
		case devices[at].IsConnected && c.IsConnected:
			devices = append(devices, c)
		case devices[at].IsConnected:
		case c.IsConnected, c.HeardAt > devices[at].HeardAt:
			devices[at] = c
		}
	}
	return devices
}

// Distinct is like Devices, but merges only the clients whose identifiers look generated. Clients with names of their own
// still count after they have disconnected, because several programs or a NAT can share an address.
func (r Report) Distinct(matches func(*Client) bool) []*Client {
	identifiers := make(map[path][]string)
	for i := range r.Clients {
		c := &r.Clients[i]
		identifiers[c.path()] = append(identifiers[c.path()], c.ID)
	}
	isGenerated := func(c *Client) bool {
		return slices.ContainsFunc(identifiers[c.path()], func(id string) bool { return areGenerated(id, c.ID) })
	}

	distinct := r.Devices(func(c *Client) bool { return matches(c) && isGenerated(c) })
	for i := range r.Clients {
		if c := &r.Clients[i]; matches(c) && !isGenerated(c) {
			distinct = append(distinct, c)
		}
	}
	return distinct
}
