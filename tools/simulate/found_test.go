//go:build linux

package simulate

import (
	"testing"
	"time"
)

// TestFound keeps the bugs that random seeds have found. Each case is a fixed plan, because the plan of a
// seed changes with the code.
func TestFound(t *testing.T) {
	skipIfShort(t)
	strike := func(p *plan, kind string, site int, at, length time.Duration) {
		p.faults = append(p.faults, fault{kindNamed(kind), at, length, site, 1})
	}
	s := newSimulator(t)
	for name, change := range map[string]func(*plan){
		// The gateway answered a SYN-ACK with ICMP, and the broker forgot a client that was connected.
		"half-open": func(p *plan) {
			p.sessions[1].begin = 10 * sec
			strike(p, "blackout-one-way", 0, 10*sec+30*ms, 20*sec)
		},
		// The second transport had only 2 s of each attempt for its three round trips.
		"long-path-without-udp": func(p *plan) {
			p.link.Delay, p.wait = 400*ms, 20*sec
			strike(p, "udp-blocked", 0, 0, 60*sec)
		},
		// With one lane dialed by each end, neither tried QUIC again.
		"both-fall-back": func(p *plan) {
			p.bothCall = true
			strike(p, "udp-blocked", 0, 10*sec, 20*sec)
		},
		// After one lane had reconnected over TLS, a whole attempt was spent on TLS alone.
		"tcp-blocked-after-reconnect": func(p *plan) {
			p.carriers, p.link, p.wait = []string{"tls", "quic"}, newLink(2*ms, 1e6), bounds["tcp-blocked"][1].wait
			p.sessions = p.sessions[:len(p.sessions)-1] // The bulk lane is idle and notices nothing.
			strike(p, "address-change", 0, 23*sec, 0)
			strike(p, "tcp-blocked", 0, 28*sec, 30*sec)
		},
		// A gateway stayed on QUIC although another transport was preferred.
		"back-from-quic": func(p *plan) {
			p.carriers = []string{"tls", "quic"}
			strike(p, "tcp-blocked", 0, 10*sec, 20*sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, seed := range seeds(t, 4) {
				p := steady(seed, "quic", "tls")
				p.wait = 10 * sec
				change(p)
				s.check(t, p)
			}
		})
	}
}
