package bridge

import (
	"time"

	"sheaf/engine/status"
)

const (
	// stallTime is how long a connected bridge may leave a message unsent, without the tunnel's delays.
	stallTime = 20 * time.Second
	// absenceTime covers a failed attempt of mosquitto to connect, and its longest pause. It also covers two pings.
	absenceTime = 90 * time.Second
	// copyLag is how much later than its acknowledgement the copy of a message may arrive.
	copyLag = 2 * time.Second
)

// A Connection is what is known about the bridge's connection to the central broker.
type Connection uint8

// These are the states of that connection.
const (
	Unseen Connection = iota // The gateway cannot see whether there is one.
	Down
	Idle // The broker has accepted it, and no message awaits an acknowledgement.
	Busy // A message awaits its acknowledgement. Package logins reports those that are overdue.
)

// Evidence is a sample of what the gateway has seen of the bridge's connection.
type Evidence struct {
	Connection Connection
	// Answers changes whenever the central broker acknowledges a message.
	Answers uint64
	// IsTunnelUp is false during an outage, which explains a bridge that is down.
	IsTunnelUp bool
	// Delay is how long the tunnel may hold a message back.
	Delay time.Duration
}

// A judge decides whether a bridge delivers what the site's broker has accepted.
type judge struct {
	// heardAt is when the site's broker was last known to run, and excusedAt when the bridge last had no need to connect.
	heardAt, excusedAt time.Time
	// firstDue and lastDue are when the broker accepted the first and the last message that no progress has followed.
	firstDue, lastDue time.Time
	// progressAt is the last sample that showed a message on its way, or no connection on which to send one.
	progressAt time.Time
	droppedAt  time.Time

	answers, dropped uint64
}

func newJudge(now time.Time) judge { return judge{heardAt: now, excusedAt: now} }

// hear records a packet on the watch connection.
func (j *judge) hear(now time.Time, isDue bool) {
	j.heardAt = now
	if !isDue {
		return
	}
	if j.firstDue.IsZero() {
		j.firstDue = now
	}
	j.lastDue = now
}

// sample takes the next evidence, with the number of messages that were dropped, and returns the bridge's condition.
func (j *judge) sample(now time.Time, e Evidence, dropped uint64) status.BridgeCondition {
	if e.Connection != Idle || e.Answers != j.answers || dropped != j.dropped {
		j.progressAt = now
	}
	if dropped != j.dropped {
		j.droppedAt = now
	}
	j.answers, j.dropped = e.Answers, dropped
	if e.Connection != Down || !e.IsTunnelUp {
		j.excusedAt = now
	}
	switch explained := j.progressAt.Add(copyLag); {
	case !j.lastDue.After(explained):
		j.firstDue = time.Time{}
	case !j.firstDue.IsZero() && !j.firstDue.After(explained):
		j.firstDue = j.lastDue
	}
	switch {
	case e.Connection < Idle && now.Sub(j.heardAt) >= absenceTime:
		return status.BridgeSilent
	case now.Sub(j.excusedAt) >= absenceTime:
		return status.BridgeDisconnected
	case !j.firstDue.IsZero() && now.Sub(j.firstDue) >= stallTime+e.Delay:
		return status.BridgeStalled
	case !j.droppedAt.IsZero() && now.Sub(j.droppedAt) < status.Recent:
		return status.BridgeDropping
	}
	return ""
}
