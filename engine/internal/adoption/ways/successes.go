package ways

import "time"

const (
	// ownFaultTime is how long a client must keep failing by what looks like its own fault before it searches. Other
	// clients can show meanwhile that the server does not refuse everybody.
	ownFaultTime = 30 * time.Second
	// trustTime is how long a success can outweigh failures. It is limited, because every client must get in.
	trustTime = 3 * time.Minute
)

// successes holds when the cheapest way has last worked. The zero value has none.
type successes struct {
	// byClient has at most MaxDevices entries. At the bound, all are forgotten.
	byClient map[Client]time.Duration
	latest   time.Duration
}

func (s *successes) add(now time.Duration, c Client) {
	if s.byClient == nil || len(s.byClient) == MaxDevices && s.byClient[c] == 0 {
		s.byClient = map[Client]time.Duration{}
	}
	s.byClient[c], s.latest = now, now
}

// outweigh reports whether a device's failure on the cheapest way must begin no search. Programs that look the same share
// a record, so a healthy one would pay for that search.
func (s *successes) outweigh(now time.Duration, d *device, o Outcome) bool {
	own := s.byClient[d.client]
	isLastWayFutile := isWithin(now, d.lastWayFailedAt, maxRest)
	switch {
	case isLastWayFutile && isWithin(now, own, trustTime):
		return true
	case !o.isOwnFault():
		return false
	case s.latest > d.ownFaultsSince:
		return isWithin(now, max(d.ownFaultsSince, own), trustTime)
	}
	return isWithin(now, d.ownFaultsSince, ownFaultTime)
}

// isWithin reports whether an event has happened less than a period ago. The time zero stands for never.
func isWithin(now, at, period time.Duration) bool { return at != 0 && now-at < period }
