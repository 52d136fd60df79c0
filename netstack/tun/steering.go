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
	rules   []steeringRule
	route   route
	direct  directRules
}

var errNoSteering = errors.New("this needs Linux 4.17 or later with policy routing")

// CanSteer returns why the kernel cannot steer the connections to an address, or nil. It adds a rule that matches
// no packet, because an old kernel accepts a rule and ignores its port.
func (t *Interface) CanSteer(server netip.Addr) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if t.steers[family(server)] {
		return nil
	}

	inert := steeringRule{table: t.steeringTable(), to: netip.IPv6Loopback(), port: 1}
	if server.Is4() {
		inert.to = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if err := t.kernel.addRule(inert); err != nil {
		return fmt.Errorf("%w: %w", errors.Unwrap(err), errNoSteering)
	}

	listed, err := t.kernel.steeringRules()
	if err == nil && !slices.Contains(listed, inert) {
		err = errNoSteering
	}
	t.steers[family(server)] = err == nil
	return cmp.Or(err, t.kernel.removeRule(inert))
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
		signal(t.failed)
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

	toServer := steeringRule{table: t.steeringTable(), to: to, port: server.Port()}
	for _, from := range sources {
		r := toServer
		if from.Bits() > 0 {
			r.from = from.Masked()
		}
		own := slices.IndexFunc(t.addresses, func(a netip.Prefix) bool { return from.Contains(a.Addr()) })
		if own >= 0 && s.route.extra == "" {
			s.route.extra = string(appendAttribute(nil, unix.RTA_PREFSRC, t.addresses[own].Addr().AsSlice()))
			r.findsSource = to.Is6()
		}
		s.rules = append(s.rules, r)
		if redirectsClients {
			s.rules = append(s.rules, steeringRule{table: r.table, to: to, from: r.from, mark: markOf(server)})
		}
	}

	if s.route.extra != "" && to.Is4() { // A socket that has no address yet looks up its route with 0.0.0.0.
		r := toServer
		r.from = netip.PrefixFrom(netip.IPv4Unspecified(), 32)
		s.rules = append(s.rules, r)
	}
	if allOwn {
		r := toServer
		r.own = true
		s.rules = append(s.rules, r)
	}
	return s
}

// markOf returns the firewall mark that stands for a server's port. A firewall rule can ask whether a packet will be
// steered, but its look-up has no port. The rule puts the port into the mark instead.
func markOf(server netip.AddrPort) uint32 { return uint32(server.Port()) << 16 }

// installOrder lists the actions so that no packet is steered before the rule that exempts it works.
var installOrder = [...]ruleAction{actionLand, actionJump, actionExit, actionSteer}

// applySteering makes the kernel's rules and routes match those that are wanted, and returns the first error.
func (t *Interface) applySteering() (first error) {
	wanted := map[steeringRule]bool{}
	routes := map[netip.Prefix]route{}
	for _, s := range t.steered {
		routes[s.route.prefix] = s.route
		for _, r := range s.rules {
			wanted[r] = true
		}
	}

	for _, r := range routes {
		if err := t.kernel.add(r, unix.NLM_F_REPLACE); err != nil {
			first = cmp.Or(first, fmt.Errorf("route %s: interface %s: %w", r.prefix, t.name, err))
		}
	}

	listed, err := t.removeSteeringRules(wanted)
	if err != nil {
		return err
	}
	for _, action := range installOrder {
		for r := range wanted {
			if r.action == action && !slices.Contains(listed, r) {
				first = cmp.Or(first, t.kernel.addRule(r))
			}
		}
	}

	for p, r := range t.steeringRoutes {
		if _, needed := routes[p]; !needed {
			first = cmp.Or(first, t.kernel.remove(r))
		}
	}
	t.steeringRoutes = routes
	return cmp.Or(first, t.applyBlocks())
}

// removeSteeringRules removes the interface's rules that are not wanted, and returns the remaining rules. It lists
// them again after each round, because the kernel may have removed another rule than the one that was meant.
func (t *Interface) removeSteeringRules(wanted map[steeringRule]bool) (listed []steeringRule, err error) {
	for again := true; again && err == nil; {
		before := len(listed)
		listed, err = t.kernel.steeringRules()
		again = false
		for _, r := range listed {
			if r.table == t.steeringTable() && !wanted[r] {
				err = cmp.Or(err, t.kernel.removeRule(r))
				again = len(listed) != before // A round that changed nothing ends the loop.
			}
		}
	}
	return listed, err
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

	rules, err := t.kernel.steeringRules()
	if err != nil {
		return nil, err
	}
	routes, err := t.kernel.list()
	if err != nil {
		return nil, err
	}

	rules = slices.DeleteFunc(rules, func(r steeringRule) bool { return r.table != t.steeringTable() })
	wanted := map[steeringRule]bool{}
	intact := true
	for _, s := range t.steered {
		intact = intact && slices.ContainsFunc(routes, func(r route) bool {
			return r.table == s.route.table && r.prefix == s.route.prefix
		})
		for _, r := range s.rules {
			wanted[r] = true
			intact = intact && slices.Contains(rules, r)
		}
	}

	if intact && len(rules) == len(wanted) {
		return nil, nil
	}
	return []Fault{{What: "the policy rules or routes of adopted servers have changed", repair: t.applySteering}}, nil
}

// Unsteered returns the servers whose connections a gateway was steering when it was killed. [DropFallbacks] removes
// the rules that show this.
func (t *Interface) Unsteered() (servers []netip.AddrPort, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()

	stale, err := staleSteeringRules(t.kernel, t.handle)
	for _, r := range stale {
		if server := netip.AddrPortFrom(r.to, r.port); r.port != 0 && !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
	}
	return servers, err
}

// staleSteeringRules returns the rules whose interface is gone.
func staleSteeringRules(kernel *routeSocket, handle *netlink.Handle) ([]steeringRule, error) {
	rules, err := kernel.steeringRules()
	rules = slices.DeleteFunc(rules, func(r steeringRule) bool { return isBlockTable(r.table) })
	isStale := map[uint32]bool{}
	for _, r := range rules {
		if _, known := isStale[r.table]; !known {
			_, missing := handle.LinkByIndex(int(r.table - steeringTables))
			isStale[r.table] = errors.As(missing, &netlink.LinkNotFoundError{})
		}
	}
	return slices.DeleteFunc(rules, func(r steeringRule) bool { return !isStale[r.table] }), err
}

// dropStaleSteering removes the rules that killed gateways have left in the calling thread's network namespace.
// The rules without a source go last, because the kernel would remove a narrower one in their place.
func dropStaleSteering(kernel *routeSocket) error {
	stale, err := staleSteeringRules(kernel, new(netlink.Handle))
	slices.SortStableFunc(stale, func(a, b steeringRule) int { return b.from.Bits() - a.from.Bits() })
	for _, r := range stale {
		err = cmp.Or(err, kernel.removeRule(r))
	}
	return err
}
