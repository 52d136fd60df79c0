//go:build linux

package tun

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// A block rejects the TCP connections from some sources to one server while they are not steered. It is to a steered
// server what a fallback route is to a subnet, and stays when the interface goes. An unreachable route in the main
// table would also reject the server's other ports, one of which may be the tunnel's own.
//
// A block's rules lead to a table that has only unreachable routes. They have the priority of the rules that steer, so
// an exemption skips both, and the kernel tries them in the order in which they were added. They must therefore be
// added again whenever a rule that steers has been added behind them.
//
// While a server is not steered, its block is parked at a later priority. The kernel puts a rule without a priority
// before the first rule, so a VPN that starts before the gateway would otherwise keep the packets from it for good.
// A block is not parked behind another program's rule.

// blockTables marks the upper half of the steering tables, whose numbers exceed any usual interface index.
const blockTables = steeringTables | 1<<23

// blockTable returns the table for the blocks of the gateway that has a fallback metric.
func blockTable(metric uint32) uint32 { return blockTables | metric&(1<<23-1) }

func isBlockTable(table uint32) bool { return table>>23 == blockTables>>23 }

// Blocks has the blocked sources of each server. The host's own programs are blocked together with any source.
type Blocks = map[netip.AddrPort][]netip.Prefix

// PutBlocks replaces the blocks of the gateway that has a fallback metric, in the network namespace of the calling
// thread. It returns the servers that are no longer blocked. A change needs CAP_NET_ADMIN but no interface.
func PutBlocks(metric uint32, blocks Blocks) (released []netip.AddrPort, err error) {
	kernel, err := openRouteSocket()
	if err != nil {
		return nil, err
	}
	defer kernel.close()

	return planBlocks(metric, blocks).apply(kernel)
}

// Block is like [PutBlocks] for the interface's own metric, and does nothing without one. [Interface.Keep] restores
// the blocks.
func (t *Interface) Block(blocks Blocks) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if t.fallback == 0 {
		return nil
	}

	t.blocks = make(Blocks, len(blocks))
	maps.Copy(t.blocks, blocks)
	err := t.applyBlocks()
	if err != nil {
		signal(t.failed)
	}
	return err
}

// applyBlocks makes the kernel's blocks match the interface's. It leaves those of an earlier run alone until
// [Interface.Block] has been called.
func (t *Interface) applyBlocks() error {
	if t.blocks == nil && t.fallback != 0 {
		return nil
	}
	_, err := t.blockPlan().apply(t.kernel)
	return err
}

func (t *Interface) blockPlan() blockPlan {
	p := planBlocks(t.fallback, t.blocks)
	p.servers = slices.AppendSeq(p.servers, maps.Keys(t.steered))
	return p
}

// inspectBlocks returns a fault if a rule or a route of a block is missing, or a rule is out of order.
func (t *Interface) inspectBlocks() (faults []Fault, err error) {
	if len(t.blocks) == 0 {
		return nil, nil
	}

	rules, hasRuleBetween, err := t.kernel.surveyRules()
	if err != nil {
		return nil, err
	}
	routes, err := t.kernel.list()
	if err != nil {
		return nil, err
	}

	p := t.blockPlan().parked(rules, hasRuleBetween)
	lacksRoute := func(r steeringRule) bool {
		wanted := blockRoute(r)
		return !slices.ContainsFunc(routes, func(r route) bool { return r.table == wanted.table && r.prefix == wanted.prefix })
	}
	if len(p.missing(rules)) == 0 && p.firstSurplus(rules) < 0 && !slices.ContainsFunc(p.rules, lacksRoute) {
		return nil, nil
	}
	return []Fault{{What: "the policy rules or routes that block adopted servers have changed", repair: t.applyBlocks}}, nil
}

// blocksOwn reports whether a block rejects the connections that the gateway opens from an address of its host.
func (t *Interface) blocksOwn(server netip.AddrPort, source netip.Addr) bool {
	return slices.ContainsFunc(blockRules(0, server, t.blocks[server]), func(r steeringRule) bool {
		return !r.from.IsValid() || r.from.Contains(source)
	})
}

// A blockPlan holds the blocks that one gateway wants.
type blockPlan struct {
	table uint32
	rules []steeringRule
	// servers lists the servers that the gateway blocks or steers. Another table's block for one of them was left
	// by an earlier key, and would come before the rules that steer.
	servers []netip.AddrPort
}

func planBlocks(metric uint32, blocks Blocks) blockPlan {
	p := blockPlan{table: blockTable(metric), servers: slices.SortedFunc(maps.Keys(blocks), netip.AddrPort.Compare)}
	for _, server := range p.servers {
		p.rules = append(p.rules, blockRules(p.table, server, blocks[server])...)
	}
	return p
}

func blockRules(table uint32, server netip.AddrPort, sources []netip.Prefix) (rules []steeringRule) {
	all := steeringRule{table: table, to: server.Addr(), port: server.Port()}
	switch {
	case len(sources) == 0:
		return nil
	case slices.ContainsFunc(sources, func(from netip.Prefix) bool { return from.Bits() == 0 }):
		return []steeringRule{all}
	}

	// A socket that has no address yet looks up its route with 0.0.0.0. With IPv6, a failed look-up is repeated with an
	// address, so the rule must select all of the host's packets.
	own := all
	if server.Addr().Is4() {
		own.from = netip.PrefixFrom(netip.IPv4Unspecified(), 32)
	} else {
		own.own = true
	}
	rules = append(rules, own)

	for _, from := range sources {
		r := all
		r.from = from.Masked()
		if !slices.Contains(rules, r) {
			rules = append(rules, r)
		}
	}
	return rules
}

// blockRoute returns the route to which a block's rule leads.
func blockRoute(r steeringRule) route {
	unreachable := fallbackRoute(netip.PrefixFrom(r.to, r.to.BitLen()), 1)
	unreachable.table = r.table
	return unreachable
}

// parked returns the plan with parked rules for the servers that no listed rule steers.
func (p blockPlan) parked(listed []steeringRule, hasRuleBetween bool) blockPlan {
	if hasRuleBetween {
		return p
	}

	p.rules = slices.Clone(p.rules)
	for i, r := range p.rules {
		if !slices.ContainsFunc(listed, func(other steeringRule) bool { return other.steers(r.to) }) {
			p.rules[i].action = actionPark
		}
	}
	return p
}

// steers reports whether the rule leads an address's packets to a gateway's interface.
func (r steeringRule) steers(to netip.Addr) bool {
	return r.action == actionSteer && r.to == to && !isBlockTable(r.table)
}

// missing returns the plan's rules that the kernel lacks, or has only before a rule that steers their server.
func (p blockPlan) missing(listed []steeringRule) (missing []steeringRule) {
	for _, wanted := range p.rules {
		isInPlace := false
		for _, r := range listed {
			isInPlace = r == wanted || (isInPlace && !r.steers(wanted.to))
		}
		if !isInPlace {
			missing = append(missing, wanted)
		}
	}
	return missing
}

// firstSurplus returns the index of the first listed rule that must go, or -1. Of equal rules, the last one stays.
func (p blockPlan) firstSurplus(listed []steeringRule) int {
	for i, r := range listed {
		isMine := r.table == p.table || (isBlockTable(r.table) && slices.Contains(p.servers, netip.AddrPortFrom(r.to, r.port)))
		if isMine && (!slices.Contains(p.rules, r) || slices.Contains(listed[i+1:], r)) {
			return i
		}
	}
	return -1
}

// apply adds rules before it removes any, so that no packet escapes in between. It returns the servers that are no
// longer blocked.
func (p blockPlan) apply(kernel *routeSocket) (released []netip.AddrPort, err error) {
	listed, hasRuleBetween, err := kernel.surveyRules()
	if err != nil {
		return nil, err
	}
	p = p.parked(listed, hasRuleBetween)

	for _, r := range p.rules {
		if err := kernel.add(blockRoute(r), unix.NLM_F_REPLACE); err != nil {
			return nil, fmt.Errorf("blocking %v: %w", r.to, err)
		}
	}
	for _, r := range p.missing(listed) {
		if err := kernel.addRule(r); err != nil {
			return nil, err
		}
		listed = append(listed, r)
	}

	// The kernel removes the first rule that fits, so the rules go in the order of the list.
	for i := p.firstSurplus(listed); i >= 0 && err == nil; i = p.firstSurplus(listed) {
		r := listed[i]
		listed = slices.Delete(listed, i, i+1)
		err = kernel.removeRule(r)
		if !slices.ContainsFunc(listed, func(other steeringRule) bool { return other.table == r.table && other.to == r.to }) {
			err = cmp.Or(err, kernel.remove(blockRoute(r)))
		}
		if server := netip.AddrPortFrom(r.to, r.port); err == nil && !p.blocks(server) && !slices.Contains(released, server) {
			released = append(released, server)
		}
	}
	return released, err
}

func (p blockPlan) blocks(server netip.AddrPort) bool {
	return slices.ContainsFunc(p.rules, func(r steeringRule) bool { return netip.AddrPortFrom(r.to, r.port) == server })
}
