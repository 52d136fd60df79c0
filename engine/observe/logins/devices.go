package logins

import "net/netip"

// A path is shared by the clients that connect from one address to one server.
type path struct {
	client netip.Addr
	server netip.AddrPort
}

func (l *Login) path() path { return path{l.Address, l.Server} }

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

// CountPrograms counts the programs among the clients that match, and those of them that are connected. Several programs
// or a NAT can share an address, so each path counts with the most clients that were lately connected at the same time.
func (r Report) CountPrograms(matches func(*Client) bool) (all, connected int) {
	counts := make(map[path]int)
	for _, c := range r.Devices(matches) {
		counts[c.path()] += c.Programs()
		if c.IsConnected {
			connected += c.Programs()
		}
	}
	for i := range r.Clients {
		if c := &r.Clients[i]; matches(c) {
			counts[c.path()] = max(counts[c.path()], 1+c.neighbours)
		}
	}

	for _, n := range counts {
		all += n
	}
	return all, connected
}
