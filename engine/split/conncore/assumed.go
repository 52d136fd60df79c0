package conncore

import "time"

// An assumedPings counts the keepalives that the peer must have taken from its host on one connection.
//
// No segment reports those. But the peer changes its hint if the host is silent for longer than some limit, and each of
// its frames takes the host's waiting bytes along. Until the peer was last heard, the host has therefore sent something
// within each limit. Whatever did not arrive was a keepalive.
//
// The count is a lower bound. It misses the keepalives of a host that sends them although it is not silent.
// It can be too high only if a host lengthens its silences so gradually that the peer's limit grows without a new hint.
//
// The zero value is ready for use.
type assumedPings struct {
	isRunning bool
	// countedUntil is the time up to which the host's silences are accounted for.
	countedUntil time.Duration
	// These are the link's LastHeard and the number of the host's packets at the last update.
	heardAt time.Duration
	packets uint64
}

// restart leaves out the time since the last update, because the peer's hint has changed.
func (a *assumedPings) restart() { a.isRunning = false }

// update adds to the link's count. The argument packets counts all that have arrived from the peer's host.
func (a *assumedPings) update(link *Link, limit time.Duration, packets uint64) {
	heardAt := link.Session.LastHeard()
	// After an outage, the peer is heard before its news that the host has left.
	wasDown := heardAt-a.heardAt > limit+link.aliveTime()
	silences := (heardAt - a.countedUntil) / limit
	arrived := packets - a.packets
	a.heardAt = heardAt
	a.packets = packets

	if !a.isRunning || wasDown || arrived > uint64(silences) {
		a.isRunning = true
		a.countedUntil = heardAt
		return
	}
	a.countedUntil += silences * limit
	link.Counts.PingsAssumed += uint64(silences) - arrived
}
