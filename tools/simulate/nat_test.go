//go:build linux

package simulate

import "time"

// A nat forgets flows of UDP in which nothing goes out (RFC 4787 section 4.3). At its zero
// value it has no state, and passes all as it is.
type nat struct {
	timeout  time.Duration
	samePort bool // a flow keeps its port, as through a firewall or Linux; else each has a new one
	flows    []*binding
}

type binding struct {
	inner, outer int           // ports
	last         time.Duration // when a packet went out
}

// out returns the port that a packet leaves with.
func (n *nat) out(now time.Duration, port int) int {
	if n.timeout == 0 {
		return port
	}
	for _, b := range n.flows {
		if b.inner == port && now-b.last < n.timeout {
			b.last = now
			return b.outer
		}
	}
	b := &binding{port, port, now}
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
		if b.outer == port && now-b.last < n.timeout {
			return b.inner
		}
	}
	return 0
}
