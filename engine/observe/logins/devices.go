package logins

import "net/netip"

// Devices returns one client for each device among the clients that match. Every connected client is a device. Many
// devices generate an identifier for each connection, so an address without a connection to a server counts once, with
// its latest client.
func (r Report) Devices(matches func(*Client) bool) (devices []*Client) {
	type path struct {
		client netip.Addr
		server netip.AddrPort
	}
	first := make(map[path]int) // The values index devices.
	for i := range r.Clients {
		c := &r.Clients[i]
		if !matches(c) {
			continue
		}

		key := path{c.Address, c.Server}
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
