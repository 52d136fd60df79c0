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

	"sheaf/internal/base/lifecycle"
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

// parkedPriority leaves room behind the rules that steer for ten rules without a priority.
const parkedPriority = SteeringPriority + 12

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
		lifecycle.Signal(t.failed)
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

	rules, err := t.kernel.listRules()
	if err != nil {
		return nil, err
	}
	routes, err := t.kernel.list()
	if err != nil {
		return nil, err
	}

	p := t.blockPlan()
	lacksRoute := func(r rule) bool {
		wanted := blockRoute(r)
		return !slices.ContainsFunc(routes, func(r route) bool { return r.table == wanted.table && r.prefix == wanted.prefix })
	}
	if p.ruleSet(rules).isInEffect(rules) && !slices.ContainsFunc(p.rules, lacksRoute) {
		return nil, nil
	}
	return []Fault{{What: "the policy rules or routes that block adopted servers have changed", repair: t.applyBlocks}}, nil
}

// blocksOwn reports whether a block rejects the connections that the gateway opens from an address of its host.
func (t *Interface) blocksOwn(server netip.AddrPort, source netip.Addr) bool {
	return slices.ContainsFunc(blockRules(0, server, t.blocks[server]), func(r rule) bool {
		return !r.from.IsValid() || r.from.Contains(source)
	})
}

// A blockPlan holds the blocks that one gateway wants.
type blockPlan struct {
	table uint32
	rules []rule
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

func blockRules(table uint32, server netip.AddrPort, sources []netip.Prefix) (rules []rule) {
	all := serverRule(table, server)
	switch {
	case len(sources) == 0:
		return nil
	case slices.ContainsFunc(sources, func(from netip.Prefix) bool { return from.Bits() == 0 }):
		return []rule{all}
	}

	// A socket that has no address yet looks up its route with 0.0.0.0. With IPv6, a failed look-up is repeated with an
	// address, so the rule must select all of the host's packets.
	if server.Addr().Is4() {
		rules = append(rules, all.withSource(onlyAddress(netip.IPv4Unspecified())))
	} else {
		rules = append(rules, all.forOwnPackets())
	}

	for _, from := range sources {
		rules = append(rules, all.withSource(from))
	}
	return rules
}

// blockRoute returns the route to which a block's rule leads.
func blockRoute(r rule) route {
	unreachable := fallbackRoute(r.to, 1)
	unreachable.table = r.table
	return unreachable
}

// ruleSet returns the plan's rules. Those for a server that no listed rule steers are parked.
func (p blockPlan) ruleSet(listed []rule) ruleSet {
	hasRuleBetween := slices.ContainsFunc(listed, func(r rule) bool {
		return SteeringPriority < r.priority && r.priority <= parkedPriority && !r.belongsToSteering()
	})

	wanted := slices.Clone(p.rules)
	for i, r := range wanted {
		isSteered := slices.ContainsFunc(listed, func(other rule) bool { return other.steers(r.to.Addr()) })
		if !isSteered && !hasRuleBetween {
			wanted[i].priority = parkedPriority
		}
	}
	return ruleSet{
		wanted:     wanted,
		owns:       p.owns,
		mustFollow: func(block, other rule) bool { return other.steers(block.to.Addr()) },
	}
}

func (p blockPlan) owns(r rule) bool {
	return r.table == p.table || (isBlockTable(r.table) && slices.Contains(p.servers, r.server()))
}

// apply makes the kernel's blocks match the plan. It returns the servers that are no longer blocked.
func (p blockPlan) apply(kernel *routeSocket) (released []netip.AddrPort, err error) {
	listed, err := kernel.listRules()
	if err != nil {
		return nil, err
	}

	// A rule whose table has no route lets its packets pass, so a route is added before its rule and removed after it.
	for _, r := range p.rules {
		if err := kernel.add(blockRoute(r), unix.NLM_F_REPLACE); err != nil {
			return nil, fmt.Errorf("blocking %v: %w", r.to.Addr(), err)
		}
	}
	if err := p.ruleSet(listed).apply(kernel, listed); err != nil {
		return nil, err
	}

	// A route serves all blocked ports of its address.
	remaining := append(slices.DeleteFunc(slices.Clone(listed), p.owns), p.rules...)
	for _, r := range listed {
		if !p.owns(r) {
			continue
		}
		if !slices.ContainsFunc(remaining, func(other rule) bool { return other.table == r.table && other.to == r.to }) {
			err = cmp.Or(err, kernel.remove(blockRoute(r)))
		}
		if !p.blocks(r.server()) && !slices.Contains(released, r.server()) {
			released = append(released, r.server())
		}
	}
	return released, err
}

func (p blockPlan) blocks(server netip.AddrPort) bool {
	return slices.ContainsFunc(p.rules, func(r rule) bool { return r.server() == server })
}
