package beat

import (
	"testing"
	"time"
)

// The other host notices a frozen one later by as long as the pace outlasts it.
func TestAHostMaySkipOneHeartbeat(t *testing.T) {
	for _, c := range []struct {
		name                    string
		dialect                 *dialect
		interval, longest, want time.Duration
	}{
		{"a short interval", stomp, 5 * time.Second, 5 * time.Second, 11500 * time.Millisecond},
		{"a long interval", stomp, 4 * time.Minute, 4 * time.Minute, 8*time.Minute + maxSlack},
		{"a host that has skipped one", stomp, time.Minute, 2 * time.Minute, 132*time.Second + timerJitter},
		{"pings, which no host skips", nats, 4 * time.Minute, 4 * time.Minute, 4*time.Minute + maxSlack},
	} {
		s := source{pace: paceFor(c.interval), longest: c.longest}
		if got := s.overdueAt(c.dialect); got != c.want {
			t.Errorf("with %s, the host is overdue after %v, want %v", c.name, got, c.want)
		}
	}
}
