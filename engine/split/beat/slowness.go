package beat

import "time"

// slowPings is for how many real pings a host counts as slow. A device's loop delays only some pongs by its whole length.
const slowPings = 32

// A slowness recognises a WebSocket host that needs more than half of the pace for each ping, such as a device that
// reads one frame in each pass of a slow loop. The real pings would queue up behind repeated ones, so it gets none.
type slowness struct {
	wasLate   bool // wasLate is set if the host's last pong was late.
	pingsLeft int  // pingsLeft counts the real pings for which the host still counts as slow.
}

func (s *slowness) isSlow() bool { return s.pingsLeft > 0 }

// pong takes the time that the host has needed for a pong. One late pong proves nothing, because any host can stall.
func (s *slowness) pong(delay time.Duration, p pace) {
	limit := stallTime
	if p != 0 {
		limit = min(limit, p.duration()/2)
	}

	isLate := delay > limit
	if isLate && (s.wasLate || s.isSlow()) {
		s.pingsLeft = slowPings
	}
	s.wasLate = isLate
}

// ping counts a real ping.
func (s *slowness) ping() { s.pingsLeft = max(s.pingsLeft-1, 0) }
