package forecast

import "time"

// A silenceCutter shortens the long silences between a site's messages. It cuts out whole keepalive intervals, so that
// the remaining pings keep their places. The zero value cuts nothing.
type silenceCutter struct {
	keepalive time.Duration
	last      time.Duration // last is the time of the previous message.
	cut       time.Duration // cut is the total so far.
}

// kept returns how much of each silence is simulated. The timers of clients and gateways settle in that time.
func (s *silenceCutter) kept() time.Duration {
	return max((15 * time.Minute).Truncate(s.keepalive), 2*s.keepalive)
}

// sample returns the length of the silence from which the cost of the cut time is calculated.
func (s *silenceCutter) sample() time.Duration { return 16 * s.kept() }

// at takes the time of the next message, and returns it without the time that has been cut out.
func (s *silenceCutter) at(t time.Duration) time.Duration {
	if s.keepalive > 0 {
		s.cut += max(t-s.last-s.kept(), 0).Truncate(s.keepalive)
	}
	s.last = t
	return t - s.cut
}
