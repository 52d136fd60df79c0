//go:build linux

package simulate

import "time"

// A nat drops the mapping of a UDP flow that has no outgoing packets (RFC 4787 section 4.3). Like Linux,
// it keeps a flow that lasted less than 2 s for at most 30 s. The zero value has no state, and passes all
// packets unchanged.
type nat struct {
	timeout  time.Duration
	samePort bool // samePort keeps a flow's port, as a firewall or Linux does. Otherwise each flow gets a new one.
	// beyondLink puts the NAT at the hub's end of the link, where a carrier has it. A packet that the link
	// loses then refreshes no mapping, and a packet that the NAT drops is not billed.
	beyondLink bool
	flows      []*binding
}

type binding struct {
	inner, outer int           // These are the ports on each side.
	first, last  time.Duration // These are the times of the first and the last outgoing packet.
}

func (n *nat) keeps(now time.Duration, b *binding) bool {
	return now-b.last < n.timeout && (now-b.last < 30*sec || b.last-b.first > 2*sec)
}

// out returns the source port of an outgoing packet after translation.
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

// in returns the destination port of an incoming packet after translation, or 0 if it is dropped.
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
