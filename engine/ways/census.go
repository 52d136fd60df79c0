package ways

import (
	"maps"
	"net/netip"
	"time"
)

// CountTime is how long a device without an open connection is still counted on the way that last worked for it.
const CountTime = 15 * time.Minute

// pruneInterval spaces the searches of a full census, so that a large site does not pay for one with each connection.
const pruneInterval = time.Second

// A Census counts the devices of one site by place. A place is a way together with the reason for taking that way.
// Each open connection counts as one device. An address without an open connection also counts as one if it had
// a connection recently. The zero value is ready for use.
type Census[Place comparable] struct {
	open      map[Place]int
	addresses map[netip.Addr]*addressEntry[Place]
	prunedAt  time.Duration
}

// An addressEntry describes an address that has open or recent connections. An entry without open connections is
// kept only while the census has at most MaxDevices entries.
type addressEntry[Place comparable] struct {
	open int
	// place is the place of the address's most recently ended connection. leftAt is when that connection ended,
	// or zero if the address is to be counted only while it has open connections.
	place  Place
	leftAt time.Duration
}

func (v *addressEntry[Place]) isRecent(now time.Duration) bool {
	return v.leftAt != 0 && now-v.leftAt < CountTime
}

// Enter counts a connection until Leave is called.
func (c *Census[Place]) Enter(client netip.Addr, place Place) {
	if c.open == nil {
		c.open = map[Place]int{}
		c.addresses = map[netip.Addr]*addressEntry[Place]{}
	}
	if c.addresses[client] == nil {
		c.addresses[client] = new(addressEntry[Place])
	}
	c.addresses[client].open++
	c.open[place]++
}

// Leave stops counting a connection that Enter has counted. If mayReturn is set, the device is likely to connect again,
// so its address is counted for another CountTime.
func (c *Census[Place]) Leave(now time.Duration, client netip.Addr, place Place, mayReturn bool) {
	c.open[place]--
	if c.open[place] == 0 {
		delete(c.open, place)
	}
	if len(c.addresses) > MaxDevices && !isWithin(now, c.prunedAt, pruneInterval) {
		c.prune(now)
	}
	v := c.addresses[client]
	v.open--
	v.place = place
	v.leftAt = 0
	if mayReturn && len(c.addresses) <= MaxDevices {
		v.leftAt = now
	}
	if v.open == 0 && v.leftAt == 0 {
		delete(c.addresses, client)
	}
}

// Drop stops counting a device that has no open connection. It is called when the device's latest attempt has
// failed to pass through the tunnel.
func (c *Census[Place]) Drop(client netip.Addr) {
	if v := c.addresses[client]; v != nil && v.open == 0 {
		delete(c.addresses, client)
	}
}

func (c *Census[Place]) prune(now time.Duration) {
	c.prunedAt = now
	maps.DeleteFunc(c.addresses, func(_ netip.Addr, v *addressEntry[Place]) bool {
		return v.open == 0 && !v.isRecent(now)
	})
}

// Count returns the number of devices in each place.
func (c *Census[Place]) Count(now time.Duration) map[Place]int {
	c.prune(now)
	counts := maps.Clone(c.open)
	for _, v := range c.addresses {
		if v.open == 0 {
			counts[v.place]++
		}
	}
	return counts
}
