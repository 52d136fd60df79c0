package keepalive

import "time"

// A HeartbeatDemand counts the connections to one peer whose pings stay local, and derives the heartbeat from
// them. The zero value is ready for use.
type HeartbeatDemand struct {
	// local counts those connections, and steady the ones whose clients do not ping rarely. Both are
	// indexed by the Host at this end.
	local, steady [2]int
}

// A PingState is how one connection counts in a [HeartbeatDemand]. The zero value does not count.
type PingState struct {
	Local bool // Local is set while the connection's pings stay off the link.
	// PingsRarely is the result of [Conn.PingsRarely].
	PingsRarely bool
}

// Update replaces a connection's state.
func (c *HeartbeatDemand) Update(host Host, pingState *PingState, to PingState) {
	c.add(host, *pingState, -1)
	c.add(host, to, 1)
	*pingState = to
}

func (c *HeartbeatDemand) add(host Host, s PingState, n int) {
	if !s.Local {
		return
	}
	c.local[host] += n
	if !s.PingsRarely {
		c.steady[host] += n
	}
}

// Local returns the number of connections whose pings stay local.
func (c *HeartbeatDemand) Local() int { return c.local[Client] + c.local[Broker] }

// Interval returns how long the peer may be silent before it is asked, or 0 for no limit. With
// followClients, clients that ping rarely need no heartbeat, because their own packets cause probes.
func (c *HeartbeatDemand) Interval(heartbeat time.Duration, followClients bool) time.Duration {
	counts := c.local
	if followClients {
		counts = c.steady
	}
	for _, host := range [...]Host{Client, Broker} {
		if counts[host] > 0 {
			return Heartbeat(host, heartbeat)
		}
	}
	return 0
}
