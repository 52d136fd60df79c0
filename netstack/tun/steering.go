//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// Steering sends the TCP connections to single servers into the interface, and leaves the other ports of their
// addresses alone. Policy rules select the packets, and lead to a table that has a route for each server.
//
// The kernel applies the same rules in its reverse path check, so strict rp_filter accepts the replies. It removes
// the routes together with the interface. The rules of a gateway that was killed therefore lead to an empty table,
// and the packets go on to the host's own routes, unless a block follows (block.go).

// A steered holds the rules and the route for one server.
type steered struct {
	sources []netip.Prefix
	rules   []rule
	route   route
	direct  directRules
}

// CanSteer returns why the kernel cannot steer the connections to an address, or nil.
func (t *Interface) CanSteer(server netip.Addr) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if t.steers[family(server)] {
		return nil
	}

	err := t.kernel.checkPortRules(steeringRule(t.steeringTable(), server))
	t.steers[family(server)] = err == nil
	return err
}

// Steer sends the TCP connections from the sources to a server into the interface, or ends that if there are no
// sources. The host's own new connections are included if the sources contain an address of the interface, which
// they then get. With allOwn, so are the host's packets from any other address. [Interface.Keep] restores the rules.
func (t *Interface) Steer(server netip.AddrPort, sources []netip.Prefix, allOwn bool) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	direct := t.steered[server].direct
	direct.clients = append(direct.clients, t.spared[server]...)
	delete(t.spared, server)
	delete(t.steered, server)
	if len(sources) > 0 {
		t.steered[server] = t.planSteering(server, sources, allOwn).with(direct, server)
	}

	err := t.applySteering()
	if err != nil {
		lifecycle.Signal(t.failed)
		return err
	}
	return t.checkSteered(server)
}

func (t *Interface) steeringTable() uint32 { return steeringTables + uint32(t.index) }

func (t *Interface) planSteering(server netip.AddrPort, sources []netip.Prefix, allOwn bool) (s steered) {
	to := server.Addr()
	s.sources = slices.Clone(sources)
	s.route = route{
		prefix: netip.PrefixFrom(to, to.BitLen()), table: t.steeringTable(), link: t.index,
		kind: unix.RTN_UNICAST, protocol: unix.RTPROT_STATIC, scope: unix.RT_SCOPE_LINK,
	}

	toServer := serverRule(t.steeringTable(), server)
	for _, from := range sources {
		r := toServer.withSource(from)
		own := slices.IndexFunc(t.addresses, func(a netip.Prefix) bool { return from.Contains(a.Addr()) })
		if own >= 0 && s.route.extra == "" {
			s.route.extra = string(appendAttribute(nil, unix.RTA_PREFSRC, t.addresses[own].Addr().AsSlice()))
			r.findsSource = to.Is6()
		}
		s.rules = append(s.rules, r)
		if redirectsClients {
			s.rules = append(s.rules, markRule(r.table, server).withSource(from))
		}
	}

	if s.route.extra != "" && to.Is4() { // A socket that has no address yet looks up its route with 0.0.0.0.
		s.rules = append(s.rules, toServer.withSource(onlyAddress(netip.IPv4Unspecified())))
	}
	if allOwn {
		s.rules = append(s.rules, toServer.forOwnPackets())
	}
	return s
}

// steeringRules returns the rules of all steered servers.
func (t *Interface) steeringRules() ruleSet {
	set := ruleSet{owns: t.ownsSteeringRule}

	// No packet may be steered before the rule that exempts it works.
	for _, priority := range []uint32{landingPriority, exemptPriority, SteeringPriority} {
		for _, s := range t.steered {
			for _, r := range s.rules {
				if r.priority == priority {
					set.wanted = append(set.wanted, r)
				}
			}
		}
	}
	set.wanted = append(set.wanted, t.kept.steeringRules...)
	return set
}

func (t *Interface) ownsSteeringRule(r rule) bool { return r.owner() == t.steeringTable() }

// applySteering makes the kernel's rules and routes match those that are wanted, and returns the first error.
func (t *Interface) applySteering() (first error) {
	routes := map[netip.Prefix]route{}
	for _, s := range t.steered {
		routes[s.route.prefix] = s.route
	}

	for _, r := range routes {
		if err := t.kernel.add(r, unix.NLM_F_REPLACE); err != nil {
			first = cmp.Or(first, fmt.Errorf("route %s: interface %s: %w", r.prefix, t.name, err))
		}
	}

	first = cmp.Or(first, t.steeringRules().update(t.kernel))

	for p, r := range t.steeringRoutes {
		if _, needed := routes[p]; !needed {
			first = cmp.Or(first, t.kernel.remove(r))
		}
	}
	t.steeringRoutes = routes
	return cmp.Or(first, t.applyBlocks())
}

// checkSteered asks the kernel whether another program's rule takes the host's own packets for a steered server.
func (t *Interface) checkSteered(server netip.AddrPort) error {
	if t.steered[server].route.extra == "" { // Without a preferred source, no address of the interface is steered.
		return nil
	}

	r, err := t.kernel.lookUp(server.Addr(), flow{proto: unix.IPPROTO_TCP, port: server.Port()})
	if err == nil && r.link != t.index {
		return fmt.Errorf("%w sends its packets to table %d", ErrEarlierRule, r.table)
	}
	return nil
}

// inspectSteering returns a fault if a rule or a route of a steered server is missing, or a rule is left over.
func (t *Interface) inspectSteering() (faults []Fault, err error) {
	if t.steeringRoutes == nil {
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

	intact := t.steeringRules().isInEffect(rules)
	for _, s := range t.steered {
		intact = intact && slices.ContainsFunc(routes, func(r route) bool {
			return r.table == s.route.table && r.prefix == s.route.prefix
		})
	}

	if intact {
		return nil, nil
	}
	return []Fault{{What: "the policy rules or routes of adopted servers have changed", repair: t.applySteering}}, nil
}

// Unsteered returns the servers whose connections a gateway was steering when it was killed. [DropFallbacks] removes
// the rules that show this.
func (t *Interface) Unsteered() (servers []netip.AddrPort, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()

	rules, err := t.kernel.listRules()
	isStale := staleSteering(t.handle)
	for _, r := range rules {
		if server := r.server(); isStale(r) && server.Port() != 0 && !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
	}
	return servers, err
}

// staleSteering returns a test for the rules of steering whose interface is gone.
func staleSteering(handle *netlink.Handle) func(rule) bool {
	isStale := map[uint32]bool{}
	return func(r rule) bool {
		table := r.owner()
		if !isSteeringTable(table) || isBlockTable(table) {
			return false
		}

		if _, known := isStale[table]; !known {
			_, missing := handle.LinkByIndex(int(table - steeringTables))
			isStale[table] = errors.As(missing, &netlink.LinkNotFoundError{})
		}
		return isStale[table]
	}
}

// dropStaleSteering removes the rules that killed gateways have left in the calling thread's network namespace.
func dropStaleSteering(kernel *routeSocket) error {
	return ruleSet{owns: staleSteering(new(netlink.Handle))}.update(kernel)
}
