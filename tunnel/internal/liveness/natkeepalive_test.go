package liveness

import (
	"testing"
	"time"
)

// A binding that is lost once at the configured interval counts as packet loss.
func TestLostBinding(t *testing.T) {
	for name, c := range map[string]struct {
		lifetime time.Duration // lifetime is what the binding tests find.
		notified string        // notified has an x for each keepalive that gets a notification.
		interval time.Duration
		retested bool
	}{
		"once":                  {26 * sec, "x..", 25 * sec, false},
		"every other time":      {26 * sec, "x.x.x", 25 * sec, false},
		"twice in a row":        {26 * sec, "xx.", 12500 * ms, true},
		"at a learned interval": {time.Minute, "x.", 25 * sec, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := connectedScript(t, udp, ms)
			k := s.conns.first().natKeepalive
			s.react = func(a Action) {
				if a.Op == TestBinding {
					s.BindingTested(s.clock, a.Delay <= c.lifetime+sec)
				}
			}
			s.run(time.Hour)
			k.rest()
			retested := false
			s.react = func(a Action) {
				retested = retested || a.Op == TestBinding
			}
			for _, mark := range c.notified {
				s.run(k.sent.Add(s.interval).Sub(s.clock))
				if mark == 'x' {
					s.Notified(s.clock, udp)
					s.run(0).want(Ping, udp, 1, 1)
				}
			}
			if s.interval != c.interval || retested != c.retested {
				t.Errorf("the interval is %v and retested is %v, want %v and %v", s.interval, retested, c.interval, c.retested)
			}
		})
	}
}
