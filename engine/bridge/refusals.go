package bridge

import (
	"time"

	"sheaf/engine/status"
)

// refusals holds what the two brokers have not accepted.
type refusals struct {
	dropped uint64
	// last is the cause of the last dropped message.
	last   status.BridgeRefusal
	lastAt time.Time
	// standing is a refusal that lasts as long as the connection, such as that of a subscription.
	standing status.BridgeRefusal
}

func (r *refusals) add(now time.Time, refusal status.BridgeRefusal, isDropped bool) {
	if !isDropped {
		r.standing = refusal
		return
	}
	r.dropped++
	r.last = refusal
	r.lastAt = now
}

// condition returns the bridge's condition as far as refusals decide it, and its cause.
func (r *refusals) condition(now time.Time) (status.BridgeCondition, status.BridgeRefusal) {
	switch hasDropped := isRecent(r.lastAt, now); {
	case hasDropped && r.last.Code == codeTooLarge:
		return status.BridgeDropping, r.last
	case hasDropped:
		return status.BridgeRefused, r.last
	case r.standing.Code != 0:
		return status.BridgeRefused, r.standing
	}
	return "", status.BridgeRefusal{}
}
