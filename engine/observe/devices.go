package observe

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

const (
	maxDevices       = 2048 // This many clients per peer are counted, in about 200 kB.
	maxStatusDevices = 100  // This many are reported.
)

// Devices counts a peer's traffic by client. The counts are exact until the table is full. After that
// it keeps the [Heaviest] clients.
type Devices struct {
	limit int // limit is the number of slots. Zero means maxDevices.

	mu      sync.Mutex
	clients Heaviest[[16]byte, deviceCounts]
	all     deviceCounts
}

type deviceCounts struct {
	packets uint64
	bytes   [2]uint64 // bytes is indexed by tunnel.Direction.
}

func (c *deviceCounts) status(address netip.Addr) status.Device {
	sent, received := c.bytes[tunnel.Sent], c.bytes[tunnel.Received]
	return status.Device{
		Address:       address,
		Packets:       c.packets,
		Bytes:         sent + received,
		BytesSent:     sent,
		BytesReceived: received,
	}
}

func (c *deviceCounts) add(o deviceCounts) {
	c.packets += o.packets
	c.bytes[tunnel.Sent] += o.bytes[tunnel.Sent]
	c.bytes[tunnel.Received] += o.bytes[tunnel.Received]
}

// Count adds packets of a client, which have the given length together.
func (d *Devices) Count(client netip.Addr, direction tunnel.Direction, packets, length int) {
	counts := deviceCounts{packets: uint64(packets)}
	counts.bytes[direction] = uint64(length)
	d.add(client, counts)
}

// AddBytes adds bytes of a client that were in no packet, by tunnel.Direction.
func (d *Devices) AddBytes(client netip.Addr, bytes [2]uint64) {
	d.add(client, deviceCounts{bytes: bytes})
}

func (d *Devices) add(client netip.Addr, counts deviceCounts) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all.add(counts)
	weight := counts.bytes[tunnel.Sent] + counts.bytes[tunnel.Received]
	if c, admitted := d.clients.Charge(client.As16(), weight, cmp.Or(d.limit, maxDevices)); c != nil {
		if admitted {
			*c = deviceCounts{}
		}
		c.add(counts)
	}
}

// Status lists the clients with the most bytes, followed by one row for all others.
func (d *Devices) Status() (list []status.Device) {
	d.mu.Lock()
	rest := d.all.status(netip.Addr{})
	for address, c := range d.clients.All {
		list = append(list, c.status(netip.AddrFrom16(address).Unmap()))
	}
	d.mu.Unlock()
	slices.SortFunc(list, func(a, b status.Device) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), a.Address.Compare(b.Address))
	})
	list = slices.Clone(list[:min(len(list), maxStatusDevices)])
	for _, p := range list {
		rest.Packets -= p.Packets
		rest.Bytes -= p.Bytes
		rest.BytesSent -= p.BytesSent
		rest.BytesReceived -= p.BytesReceived
	}
	if rest.Packets > 0 || rest.Bytes > 0 {
		list = append(list, rest)
	}
	return list
}
