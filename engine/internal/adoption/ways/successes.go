package ways

import "time"

const (
	// ownFaultTime is how long a client must keep failing, apparently by its own fault, before a search starts. Meanwhile,
	// other clients can show that the server does not refuse everybody.
	ownFaultTime = 30 * time.Second
	// trustTime is how long a success can outweigh failures. The time is limited so that every client eventually tries the
	// other ways.
	trustTime = 3 * time.Minute
)

// successes records when the cheapest way last worked, for each client and for any client. The zero value is empty.
type successes struct {
	// byClient has at most MaxDevices entries. It is cleared when another entry does not fit.
	byClient map[Client]time.Duration
	latest   time.Duration
}

func (s *successes) add(now time.Duration, c Client) {
	if s.byClient == nil || len(s.byClient) == MaxDevices && s.byClient[c] == 0 {
		s.byClient = map[Client]time.Duration{}
	}
	s.byClient[c], s.latest = now, now
}

// outweigh reports whether a device's failure on the cheapest way should be ignored instead of starting a search. Programs
// that look the same share a record, so a search would also move a healthy program to a costlier way.
func (s *successes) outweigh(now time.Duration, d *device, o Outcome) bool {
	own := s.byClient[d.client]
	isLastWayFutile := isWithin(now, d.lastWayFailedAt, maxBackoff)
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
