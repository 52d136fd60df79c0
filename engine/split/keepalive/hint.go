package keepalive

import (
	"math"
	"time"
)

// The broker must not see longer silences than it would without the gateways, because a balancer in
// front of it may close idle connections. The broker's gateway therefore pings at the client's own
// pace. That is the client's longest silence, which its gateway reports only if it is unusually short.
//
// The pings must also end if the client falls silent, so that the broker or such a balancer can drop it. Brokers
// differ in how long they wait, and devices rely on that. The client's gateway therefore only reports the silence.

const (
	// minPeriod and maxPeriod bound the time between the pings to a broker. The upper bound also
	// applies without a keepalive, so that a dead broker is noticed within a minute.
	minPeriod, maxPeriod = time.Second, 45 * time.Second
	// earlyPeriod applies until the client's gateway has had time to report a pace. That lets the
	// report wait for a frame that is sent anyway.
	earlyPeriod = 10 * time.Second
	// paceUnit is the unit of the client's hint.
	paceUnit = 100 * time.Millisecond
	// hintSilent replaces the pace while the client is silent.
	hintSilent = math.MaxUint16
	// minSilence is the shortest silence that is reported for a client without a keepalive.
	minSilence = 30 * time.Second
	// pingSlack is how late a punctual client may ping. Many check their keepalive once a second.
	pingSlack = 1500 * time.Millisecond
	// longPingSlack applies instead to a keepalive above shortKeepalive, which Paho's Go client checks only every 5 s.
	longPingSlack  = 5500 * time.Millisecond
	shortKeepalive = 10 * time.Second

	// stallTime is how long a broker may leave a ping unanswered before the client's pings go
	// unanswered too. Its gateway then sends hintStalled, and 0 once it has heard the broker again.
	stallTime   = 5 * time.Second
	hintStalled = 1
)

// usualPeriod returns the time between pings that the keepalive alone suggests.
func (c *Conn) usualPeriod() time.Duration {
	if c.interval == 0 {
		return maxPeriod
	}
	return min(c.interval*3/4, maxPeriod)
}

// period returns how long the broker's gateway lets either direction be silent before it pings.
func (c *Conn) period() time.Duration {
	switch {
	case c.pace > 0:
		return min(max(c.pace, minPeriod), c.usualPeriod())
	case !c.settled:
		return min(earlyPeriod, c.usualPeriod())
	}
	return c.usualPeriod()
}

// earlyEnd returns the earliest end of the early pings. By then, a client with a short pace has sent
// something at least one usual period after its CONNACK, which causes the report.
func (c *Conn) earlyEnd() time.Duration { return c.acceptedAt + 2*c.usualPeriod() }

// PeerHeard tells the broker's gateway when the other one was last heard.
func (c *Conn) PeerHeard(at time.Duration) {
	if c.state == accepted && at >= c.earlyEnd() {
		c.settled = true
	}
}

// Hint returns the hint for the other gateway. If that has changed, it must leave by the time due, which
// may be past or Never. Hint is called after FromHost and Tick. If holds is set, the client's messages
// may wait for long.
func (c *Conn) Hint(holds bool) (hint uint16, due time.Duration) {
	if c.host == Broker {
		if c.stalled {
			return hintStalled, 0
		}
		return 0, 0
	}
	due = Never
	if c.state == accepted && (c.hasPinged || holds) {
		due = c.updatePace()
	}
	if c.silent != c.wasSilent {
		c.wasSilent = c.silent
		due = 0
	}
	if c.silent {
		return hintSilent, due
	}
	return uint16(c.pace / paceUnit), due
}

// silentAt returns when the client must be reported as silent, or Never. The broker's keepalive runs from the last
// ping before that, so a will is late by up to this silence. The limit grows with the client's longest silence, so that
// needless reports soon end.
func (c *Conn) silentAt() time.Duration {
	switch {
	case c.host == Broker, c.silent:
		return Never
	case c.interval == 0:
		return c.heard + max(minSilence, c.longest*3/2)
	}
	return c.heard + min(max(c.punctualSilence(), c.longest+pingSlack), c.interval*3/2)
}

// punctualSilence returns the longest silence of a punctual client that has a keepalive.
func (c *Conn) punctualSilence() time.Duration {
	if c.interval > shortKeepalive {
		return c.interval + longPingSlack
	}
	return c.interval + pingSlack
}

// UnreportedSilence returns to the broker's gateway how long the client can be silent without a new hint.
// It is 0 if there is no such limit.
func (c *Conn) UnreportedSilence() time.Duration {
	switch {
	case c.silent:
		return 0
	case c.wasOverdue:
		return c.interval * 3 / 2
	}
	return min(c.punctualSilence(), c.interval*3/2)
}

// updatePace changes the reported pace if it is far from the truth. It returns when the broker's gateway
// would miss a ping without the report. The longest silence never falls, so a connection has few reports.
func (c *Conn) updatePace() (due time.Duration) {
	usual := c.usualPeriod()
	pace := min(max(c.longest, minPeriod), usual)
	isShorter := func(period time.Duration) bool { return pace < period-period/8 }
	switch {
	case c.pace > 0:
		if pace >= 2*c.pace {
			c.pace = pace
		}
	case c.hasPinged && isShorter(min(earlyPeriod, usual)):
		c.pace = pace
		return 0
	case c.heard-c.acceptedAt >= usual && isShorter(usual):
		c.pace = pace
		return c.earlyEnd()
	}
	return Never
}

// PingsRarely reports whether the client's keepalive is at least two heartbeats, and it is not known
// to send much more often. Heartbeats would then cost more than its pings.
func (c *Conn) PingsRarely(heartbeat time.Duration) bool {
	return c.interval >= 2*heartbeat && (c.pace == 0 || c.pace >= maxPeriod)
}

// ProbeDelay returns how long the probe may wait that such a client causes in place of a heartbeat.
// Only the answer to a ping waits for its result, so a message can keep a short window.
func ProbeDelay(isPing bool, heartbeat time.Duration) time.Duration {
	if isPing {
		return 0
	}
	return heartbeat / 4
}

// SetHint takes the other gateway's hint.
func (c *Conn) SetHint(hint uint16) {
	switch {
	case c.host == Client:
		c.stalled = hint == hintStalled
	case hint == hintSilent:
		c.silent = true
		c.wasOverdue = true
	default:
		c.silent = false
		c.pace = time.Duration(hint) * paceUnit
	}
}

// stallsAt returns when the broker has left a ping unanswered for too long, or Never.
func (c *Conn) stallsAt() time.Duration {
	if c.host == Client || c.awaited == 0 {
		return Never
	}
	return max(c.awaitedSince, c.heard) + stallTime
}
