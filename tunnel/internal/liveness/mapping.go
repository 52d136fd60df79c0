package liveness

import "time"

const (
	// ceilingLasts is how long a lost TCP mapping limits the keepalive interval.
	ceilingLasts = 24 * time.Hour
	// idleMargin covers the imprecision of idle times, which come from polling.
	idleMargin = time.Second
	// A failure is attributed to an expired NAT mapping only if the connection
	// ends within blameWithin, plus the path's timeouts, of going unanswered.
	// Otherwise an outage is the likelier cause.
	blameWithin = time.Minute
)

// A mapping learns how long NATs and firewalls keep an initiator's idle TCP connections. RFC 5382
// asks for two hours, but some allow only minutes. A connection's keepalive interval is twice the
// longest silence that it has survived. If a longer one ends it, the next connections stay below that.
//
// Testing on a spare connection, as natKeepalive does over UDP, would cost a
// handshake each time.
type mapping struct {
	ceiling time.Duration
	until   time.Time
}

// tcpInterval returns how long a dialed TCP connection may be idle before it is pinged.
func (w *watch) tcpInterval() time.Duration {
	interval := min(2*w.seen.Survived, w.idleLimit())
	if w.now.Before(w.mapping.until) {
		interval = min(interval, w.mapping.ceiling)
	}
	return max(interval, w.cfg.KeepAlive)
}

// lost records that a dialed TCP connection was reset or stayed unanswered.
func (w *watch) lost() {
	failed := w.seen.Awaiting
	if failed.IsZero() {
		failed = w.now
	}
	idle := failed.Sub(w.seen.Heard)
	untried := idle > max(w.seen.Survived, w.cfg.KeepAlive)+idleMargin
	if untried && w.now.Sub(failed) < blameWithin+stallTrips*w.seen.Path.RTT {
		w.mapping = mapping{ceiling: w.seen.Survived - idleMargin, until: w.now.Add(ceilingLasts)}
	}
}
