//go:build linux

package simulate

import "time"

// A nat forgets flows of UDP in which nothing goes out (RFC 4787 section 4.3). At its zero
// value it has no state, and passes all as it is. As Linux, it keeps a flow that lasted for
// less than 2 s for 30 s at most.
type nat struct {
	timeout  time.Duration
	samePort bool // a flow keeps its port, as through a firewall or Linux; else each has a new one
	flows    []*binding
}

type binding struct {
	inner, outer int           // ports
	first, last  time.Duration // when a packet went out
}

func (n *nat) keeps(now time.Duration, b *binding) bool {
	return now-b.last < n.timeout && (now-b.last < 30*sec || b.last-b.first > 2*sec)
}

// out returns the port that a packet leaves with.
func (n *nat) out(now time.Duration, port int) int {
	if n.timeout == 0 {
		return port
	}
	for _, b := range n.flows {
		if b.inner == port && n.keeps(now, b) {
			b.last = now
			return b.outer
		}
	}
	b := &binding{port, port, now, now}
	if !n.samePort {
		b.outer = 1024 + len(n.flows)
	}
	n.flows = append(n.flows, b)
	return b.outer
}

// in returns the port that a packet goes on to, or 0.
func (n *nat) in(now time.Duration, port int) int {
	if n.timeout == 0 {
		return port
	}
	for _, b := range n.flows {
		if b.outer == port && n.keeps(now, b) {
			return b.inner
		}
	}
	return 0
}
