package firewall

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
)

// A ServerPath is the way of TCP connections from a tunnel to a server at one of the host's own addresses.
type ServerPath struct {
	Tunnel  string
	Clients []netip.Prefix
	Server  netip.AddrPort
	// Target is where a NAT rule leads the server's other clients, such as into a container.
	// It is zero without such a rule.
	Target netip.AddrPort
}

// An Obstacle is what closes some paths.
type Obstacle struct {
	// Reason is a clause about the first closed path.
	Reason string
	// Fix opens the chains that drop all clients of a path. It leaves alone those that only ban some.
	Fix Commands
}

// FindObstacle looks for the rules that explain why a connection on one of the paths has failed. It returns nil if the
// firewall cannot be read, or closes no path to all of its clients. The paths have the same tunnel.
func (h *Host) FindObstacle(ctx context.Context, paths []ServerPath) *Obstacle {
	s := h.Read(ctx)
	n, _ := h.Network() // Without it, a container's interface is unknown.
	var needs Needs
	var closed []*Chain
	for _, path := range paths {
		dialled, routed := path.packets(n)
		if cmp.Or(s.Unread(Prerouting), s.Unread(routed.Hook)) != nil {
			return nil
		}
		if routed.Redirected && !s.translates(dialled) {
			return &Obstacle{Reason: fmt.Sprintf("no NAT rule leads connections from %s to %v",
				path.Tunnel, path.Target)}
		}
		for _, c := range s.chains {
			if c.judgeTranslated(dialled, routed) < Undecided {
				closed = append(closed, c)
				needs.add(routed)
			}
		}
	}
	if len(closed) == 0 {
		return nil
	}
	s.chains = unique(closed)
	return &Obstacle{
		Reason: fmt.Sprintf("%v drops connections from %s", closed[0], needs.Tunnel),
		Fix:    h.Missing(ctx, s, needs),
	}
}

// packets returns a path's packets before and after address translation.
func (p ServerPath) packets(n Network) (dialled, routed Packet) {
	only := func(a netip.Addr) []netip.Prefix { return []netip.Prefix{netip.PrefixFrom(a, a.BitLen())} }
	dialled = Port{"tcp", p.Server.Port()}.Arriving(p.Tunnel, p.Server.Addr().Is6())
	dialled.From, dialled.To = p.Clients, only(p.Server.Addr())
	if !p.Target.IsValid() {
		return dialled, dialled
	}
	routed = dialled
	routed.Ports = []uint16{p.Target.Port()}
	routed.Redirected = true
	target := p.Target.Addr()
	isOwn := target.IsLoopback() ||
		slices.ContainsFunc(n.Addresses, func(own Segment) bool { return own.Prefix.Addr() == target })
	if !isOwn {
		routed.Hook = Forward
		routed.To = only(target)
		routed.Out = n.Segments(routed.To[0])[0].Interface
	}
	return dialled, routed
}

// add adds what lets the packets of a [ServerPath] pass.
func (n *Needs) add(p Packet) {
	n.Tunnel = p.In
	if p.Hook == Forward {
		n.LANs = unique(append(n.LANs, p.To[0]))
	} else {
		n.Private = unique(append(n.Private, Port{p.Protocol, p.Ports[0]}))
	}
}

// judgeTranslated says what a chain does with a packet whose destination may be translated, and with the reply. The
// usual filters of the prerouting hook come before that translation.
func (c *Chain) judgeTranslated(dialled, routed Packet) Outcome {
	request := routed
	if c.hook == Prerouting {
		request = dialled
	}
	return min(c.judge(request), c.judge(routed.reply()))
}

// translates reports whether a NAT rule may change the destination of an arriving packet.
func (s *Ruleset) translates(p Packet) bool {
	return slices.ContainsFunc(s.chains, func(c *Chain) bool {
		return c.hook == Prerouting && c.table.sees(p.IPv6) && c.leadsToTranslation(&p, map[*Chain]bool{})
	})
}

func (c *Chain) leadsToTranslation(p *Packet, seen map[*Chain]bool) bool {
	seen[c] = true
	for i := range c.rules {
		r := &c.rules[i]
		switch m, next := r.matches(p), c.target(r); {
		case m == never:
		case r.action == translate, r.action == redirect,
			next != nil && !seen[next] && next.leadsToTranslation(p, seen):
			return true
		case m == always && r.action != proceed && r.action != jump:
			return false
		}
	}
	return false
}
