package ways

import (
	"maps"
	"net/netip"
	"time"
)

// CountTime is how long a device without a connection still counts on the way that has last worked for it.
const CountTime = 15 * time.Minute

// A Census counts the devices of one site by their place, which is a way and its reason. Each open connection counts as
// a device, and so does an address that has none but has had one recently. The zero value is ready for use.
type Census[Place comparable] struct {
	open     map[Place]int
	visitors map[netip.Addr]*visitor[Place]
}

// A visitor is an address with open or recent connections. Without open ones, at most MaxDevices are kept.
type visitor[Place comparable] struct {
	open int
	// place is that of its last connection that has worked, which ended at leftAt.
	place  Place
	leftAt time.Duration
}

func (v *visitor[Place]) isRecent(now time.Duration) bool {
	return v.leftAt != 0 && now-v.leftAt < CountTime
}

// Enter counts a connection until Leave is called.
func (c *Census[Place]) Enter(client netip.Addr, place Place) {
	if c.open == nil {
		c.open, c.visitors = map[Place]int{}, map[netip.Addr]*visitor[Place]{}
	}
	if c.visitors[client] == nil {
		c.visitors[client] = new(visitor[Place])
	}
	c.visitors[client].open++
	c.open[place]++
}

// Leave ends the effect of Enter. The device goes on counting only if it is likely to visit again.
func (c *Census[Place]) Leave(now time.Duration, client netip.Addr, place Place, mayReturn bool) {
	c.open[place]--
	if c.open[place] == 0 {
		delete(c.open, place)
	}
	if len(c.visitors) > MaxDevices {
		c.prune(now)
	}
	v := c.visitors[client]
	v.open--
	v.place, v.leftAt = place, 0
	if mayReturn && len(c.visitors) <= MaxDevices {
		v.leftAt = now
	}
	if v.open == 0 && v.leftAt == 0 {
		delete(c.visitors, client)
	}
}

// Drop stops counting a device without a connection, because its next attempt has found no way through the tunnel.
func (c *Census[Place]) Drop(client netip.Addr) {
	if v := c.visitors[client]; v != nil && v.open == 0 {
		delete(c.visitors, client)
	}
}

func (c *Census[Place]) prune(now time.Duration) {
	maps.DeleteFunc(c.visitors, func(_ netip.Addr, v *visitor[Place]) bool { return v.open == 0 && !v.isRecent(now) })
}

// Count returns the number of devices in each place.
func (c *Census[Place]) Count(now time.Duration) map[Place]int {
	c.prune(now)
	counts := maps.Clone(c.open)
	for _, v := range c.visitors {
		if v.open == 0 {
			counts[v.place]++
		}
	}
	return counts
}
