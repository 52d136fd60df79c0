//go:build linux

package tun

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A bypass routes exempt packets as if the tunnel did not exist. Policy rules send them to a table
// that holds a copy of the host's own routes.
//
// The rules match ports instead of a firewall mark. The kernel then applies them to its reverse
// path check too, so strict rp_filter works without firewall rules.
type bypass struct {
	handle *netlink.Handle
	// kernel is separate from the interface's socket, whose changes are hidden from a Host. A Host must notice
	// changes to the copied routes.
	kernel *routeSocket
	table  uint32
}

const (
	// The table's number is bypassTables plus the interface index, so a table whose interface is gone can be
	// recognised as stale.
	bypassTables = fallbackProtocol << 24
	// bypassPriority puts the rules just before that of the main table.
	bypassPriority = 32765
)

// isBypassTable reports whether a routing table belongs to the bypass of any gateway.
func isBypassTable(table uint32) bool { return table>>24 == bypassTables>>24 }

// apply makes the kernel bypass the tunnel for exactly these exemptions.
func (b bypass) apply(exemptions []Exemption, isHostRoute func(route) bool) error {
	listed, err := b.kernel.list()
	if err != nil {
		return err
	}
	if len(exemptions) == 0 {
		return errors.Join(b.setRules(nil), b.setRoutes(listed, nil))
	}

	// If the host has no route, an unreachable default route stops the look-up from continuing in the main table.
	wanted := []route{fallbackRoute(netip.PrefixFrom(netip.IPv4Unspecified(), 0), math.MaxInt32)}
	if slices.ContainsFunc(listed, func(r route) bool { return r.prefix.Addr().Is6() }) {
		wanted = append(wanted, fallbackRoute(netip.PrefixFrom(netip.IPv6Unspecified(), 0), math.MaxInt32))
	}
	for _, r := range listed {
		if isHostRoute(r) {
			wanted = append(wanted, r)
		}
	}

	// A next hop must be reachable before a route can use it.
	slices.SortStableFunc(wanted, func(x, y route) int {
		return cmp.Or(cmp.Compare(y.scope, x.scope), y.prefix.Bits()-x.prefix.Bits())
	})
	return errors.Join(b.setRoutes(listed, wanted), b.setRules(exemptions))
}

// setRoutes makes the table hold copies of the wanted routes, and returns the first error.
func (b bypass) setRoutes(listed, wanted []route) (first error) {
	missing := make(map[route]bool, len(wanted))
	for i := range wanted {
		wanted[i].table = b.table
		wanted[i].protocol = fallbackProtocol
		missing[wanted[i]] = true
	}

	for _, r := range listed {
		if r.table == b.table && !missing[r] {
			first = cmp.Or(first, b.kernel.remove(r))
		}
		delete(missing, r)
	}

	for _, r := range wanted {
		if !missing[r] {
			continue
		}
		if err := b.kernel.add(r, unix.NLM_F_APPEND); err != nil && !errors.Is(err, unix.EEXIST) {
			first = cmp.Or(first, fmt.Errorf("copying route %v: %w", r.prefix, err))
		}
	}
	return first
}

var errNoPortRules = errors.New(
	"this needs Linux 4.17 or later with policy routing; otherwise add a host route for each peer's outer address")

// setRules adds the missing rules, and then removes all others that lead to the table. That
// includes a new rule whose ports an old kernel has ignored.
func (b bypass) setRules(exemptions []Exemption) (first error) {
	var rules []*netlink.Rule
	for _, e := range exemptions {
		rules = append(rules, b.rules(e)...)
	}
	if len(rules) > 0 {
		rules = append(rules, b.inertRule())
	}

	wanted := make(map[string]bool)
	for _, r := range rules {
		switch err := b.handle.RuleAdd(r); {
		case err == nil, errors.Is(err, unix.EEXIST):
			wanted[selectorOf(r)] = true
		case r.Family == netlink.FAMILY_V4 || r.Dst != nil: // A listener's host may lack IPv6.
			first = cmp.Or(first, fmt.Errorf("adding a policy rule: %w: %w", err, errNoPortRules))
		}
	}

	listed, err := b.handle.RuleList(netlink.FAMILY_ALL)
	for _, r := range listed {
		if r.Table != int(b.table) || wanted[selectorOf(&r)] {
			continue
		}
		first = cmp.Or(first, b.handle.RuleDel(&r))
		if r.IPProto == 0 { // Every rule was added with a protocol, so the kernel has ignored that selector.
			first = errNoPortRules
		}
	}
	return cmp.Or(first, err)
}

// rules returns a rule for each address family that e can match.
func (b bypass) rules(e Exemption) (rules []*netlink.Rule) {
	for _, f := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		if a := cmp.Or(e.Remote.Addr(), e.Local.Addr()); a.IsValid() && family(a) != f {
			continue
		}

		r := netlink.NewRule()
		r.Family = f
		r.Table = int(b.table)
		r.Priority = bypassPriority
		r.IPProto = ruleProtocol(e.Proto)
		r.IifName = "lo" // This excludes forwarded packets.
		r.Src, r.Sport = selectEnd(e.Local)
		r.Dst, r.Dport = selectEnd(e.Remote)
		rules = append(rules, r)
	}
	return rules
}

// ruleProtocol returns the IPProto of a rule. Package netlink writes and reads that field as four bytes in the host's
// order, but FRA_IP_PROTO has only one, so a big-endian kernel would otherwise get zero.
func ruleProtocol(proto uint8) int { return int(binary.NativeEndian.Uint32([]byte{proto, 0, 0, 0})) }

// inertRule matches nothing, because the local table comes first. The reverse path check sees ports
// only if some rule needs them for incoming packets (fib_rule_requires_fldissect in the kernel).
func (b bypass) inertRule() *netlink.Rule {
	r := b.rules(Exemption{Proto: unix.IPPROTO_UDP, Remote: netip.MustParseAddrPort("127.0.0.1:0")})[0]
	r.IifName = ""
	return r
}

func selectEnd(end netip.AddrPort) (address *net.IPNet, ports *netlink.RulePortRange) {
	if a := end.Addr(); a.IsValid() {
		address = &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
	}
	if end.Port() != 0 {
		ports = netlink.NewRulePortRange(end.Port(), end.Port())
	}
	return address, ports
}

func selectorOf(r *netlink.Rule) string {
	return fmt.Sprint(r.Family, r.IPProto, r.Src, r.Sport, r.Dst, r.Dport)
}

// dropStaleBypasses removes the rules and tables that crashed gateways have left in the calling
// thread's network namespace.
func dropStaleBypasses(kernel *routeSocket, listed []route) (all error) {
	handle := new(netlink.Handle)
	seen := make(map[uint32]bool)
	for _, r := range listed {
		isBypassRoute := r.table > bypassTables && !isBlockTable(r.table) && r.protocol == fallbackProtocol
		if !isBypassRoute || seen[r.table] {
			continue
		}

		seen[r.table] = true
		if _, err := handle.LinkByIndex(int(r.table - bypassTables)); errors.As(err, &netlink.LinkNotFoundError{}) {
			all = errors.Join(all, bypass{handle, kernel, r.table}.apply(nil, nil))
		}
	}
	return all
}
