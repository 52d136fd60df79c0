//go:build linux

package tun

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
	"sheaf/internal/base/prefixtable"
)

// FindDetours asks the kernel how it would route clients' packets to the prefixes, and returns one
// detour for each prefix whose packets miss both the named interface and its fallback route. The
// name is empty while the gateway is stopped. untested is true if other programs have rules and the
// main table has neither route for some prefix.
//
// The firewall is not read, so a rule that selects a mark is tested as if all packets had that mark.
func FindDetours(name string, prefixes []netip.Prefix) (found []Detour, untested bool, err error) {
	kernel, err := openRouteSocket()
	if err != nil {
		return nil, false, err
	}
	defer kernel.close()

	handle := new(netlink.Handle)
	index := noLink
	if link, err := handle.LinkByName(name); err == nil {
		index = link.Attrs().Index
	}

	p, err := readPolicy(kernel, handle, index)
	if err != nil {
		return nil, false, err
	}
	found, untested = p.detours(prefixes)
	return found, untested, nil
}

// A policy is a snapshot of the rules and routes that decide whether packets reach an interface.
type policy struct {
	kernel *routeSocket
	index  int // index identifies the TUN interface.
	names  map[int]string

	// foreign lists the rules that can select a table other than main, except the bypass's own.
	foreign []rule
	// all lists the rules of all programs.
	all []rule
	// pins lists the pins and their exceptions.
	pins      []rule
	hasBypass bool
	tables    routeTables
	// narrow holds the destinations that foreign rules and their tables single out.
	narrow prefixtable.Set
	local  prefixtable.Set
	// ownAddresses are the addresses of the TUN interface.
	ownAddresses []netip.Addr
	// clientRoutes lead to the networks from which packets may be forwarded into the tunnel.
	clientRoutes []route
}

// A flow holds what rules can select on, apart from the destination address.
type flow struct {
	from             netip.Addr // from is invalid if the host has yet to choose a source address.
	in               int        // in is zero for the host's own packets.
	proto            uint8
	sourcePort, port uint16
	mark             uint32
	user             uint32 // user is zero for the caller.
}

// readPolicy takes a snapshot. Most hosts have no foreign rules, and it then reads nothing else.
func readPolicy(kernel *routeSocket, handle *netlink.Handle, index int) (*policy, error) {
	p := &policy{kernel: kernel, index: index, names: make(map[int]string), tables: routeTables{}}
	rules, err := kernel.listRules()
	if err != nil {
		return nil, err
	}

	p.all = rules
	for _, r := range rules {
		// A gateway's own rules leave the main table on purpose, so none of them counts as foreign.
		switch {
		case r.belongsToSteering():
		case r.belongsToPins():
			p.pins = append(p.pins, r)
		case isBypassTable(r.table):
			p.hasBypass = true
		case !r.looksUp(unix.RT_TABLE_LOCAL) && !r.looksUp(unix.RT_TABLE_MAIN) && !r.looksUp(unix.RT_TABLE_DEFAULT):
			p.foreign = append(p.foreign, r)
			// A rule for a part of a prefix is found only if an address in that part is tested (see targets).
			if r.to.IsValid() {
				p.narrow.Insert(r.to.Masked(), struct{}{})
			}
		}
	}
	if len(p.foreign) == 0 {
		return p, nil
	}

	links, err := handle.LinkList()
	if err != nil {
		return nil, fmt.Errorf("listing the host's interfaces: %w", err)
	}
	for _, l := range links {
		p.names[l.Attrs().Index] = l.Attrs().Name
	}

	routes, err := kernel.list()
	for _, r := range routes {
		p.insert(r)
	}
	return p, err
}

func (p *policy) insert(r route) {
	p.tables.insert(r)
	switch r.table {
	case unix.RT_TABLE_LOCAL:
		p.local.Insert(r.prefix, struct{}{})
		if r.kind == unix.RTN_LOCAL && r.link == p.index {
			p.ownAddresses = append(p.ownAddresses, r.prefix.Addr())
		}
	case unix.RT_TABLE_MAIN:
		usesOtherLink := r.kind == unix.RTN_UNICAST && r.link != 0 && r.link != p.index
		if usesOtherLink && r.prefix.Bits() >= defaultBits && r.prefix.Addr().IsGlobalUnicast() {
			p.clientRoutes = append(p.clientRoutes, r)
		}
	default:
		p.narrow.Insert(r.prefix, struct{}{})
	}
}

// flows returns the flows to test in one address family: the host's own, and one from each client
// network. Each rule that selects on a source, a port, a mark or a user adds flows that it matches.
func (p *policy) flows(af int) (flows []flow) {
	seen := make(map[flow]bool)
	add := func(f flow) {
		if !seen[f] {
			seen[f] = true
			flows = append(flows, f)
		}
	}

	for _, rule := range p.foreign {
		if rule.family != af {
			continue
		}

		f := flow{proto: unix.IPPROTO_TCP}
		if rule.proto == unix.IPPROTO_UDP {
			f.proto = unix.IPPROTO_UDP
		}
		f.port = rule.ports.first
		f.mark = rule.neededMark()
		f.user = rule.users.first
		add(f)

		for _, f.from = range p.ownAddresses {
			if family(f.from) == af {
				add(f)
			}
		}

		f.user = 0 // Forwarded packets have no user.
		source := rule.from.Masked()
		for _, r := range p.clientRoutes {
			clients := r.prefix
			if source.Overlaps(clients) && source.Bits() > clients.Bits() {
				clients = source
			}
			hosts := samples(clients)
			i := slices.IndexFunc(hosts, func(a netip.Addr) bool { return !p.local.Contains(a) })
			if i >= 0 && family(hosts[i]) == af {
				f.from = hosts[i]
				f.in = r.link
				add(f)
			}
		}
	}
	return flows
}

// detours implements [FindDetours].
func (p *policy) detours(prefixes []netip.Prefix) (found []Detour, untested bool) {
	flows := map[int][]flow{
		netlink.FAMILY_V4: p.flows(netlink.FAMILY_V4),
		netlink.FAMILY_V6: p.flows(netlink.FAMILY_V6),
	}
	for _, prefix := range prefixes {
		flows := flows[family(prefix.Addr())]
		if len(flows) == 0 {
			continue
		}

		targets := p.targets(prefix)
		untested = untested || len(targets) == 0
		if d, ok := p.firstDetour(targets, flows); ok {
			d.Prefix = prefix
			d.Fix = p.fix(prefix)
			found = append(found, d)
		}
	}
	return found, untested
}

// targets returns addresses in a prefix that the main table gives to the tunnel.
func (p *policy) targets(prefix netip.Prefix) (targets []netip.Addr) {
	for _, part := range KernelPrefixes(prefix) {
		targets = append(targets, samples(part)...)
	}
	if !cidr.IsCatchAll(prefix) { // Other programs are expected to have networks inside a catch-all.
		for inner := range p.narrow.Subnets(prefix) {
			targets = append(targets, samples(inner)[0])
		}
	}

	return slices.DeleteFunc(targets, func(a netip.Addr) bool {
		best := p.tables.lookUp(unix.RT_TABLE_MAIN, a)
		isForTunnel := best.link == p.index || best.isFallback()
		return p.local.Contains(a) || !a.IsGlobalUnicast() || !isForTunnel
	})
}

// firstDetour prefers a detour that cannot be intended, which a filter must not hide.
func (p *policy) firstDetour(targets []netip.Addr, flows []flow) (filtered Detour, isFiltered bool) {
	for _, to := range targets {
		for _, f := range flows {
			switch r, err := p.kernel.lookUp(to, f); {
			case err != nil:
				d, isReported := p.discard(to, f, err)
				if isReported && !d.MayBeIntended() {
					return d, true
				}
				if isReported && !isFiltered {
					filtered = d
					isFiltered = true
				}
			case r.link == p.index:
			case r.kind == unix.RTN_LOCAL && f.mark != 0: // A transparent proxy marks the packets of its own sockets.
			case r.link == f.in && slices.ContainsFunc(flows, func(o flow) bool { return o.in != 0 && o.in != f.in }):
				// A multihomed host ties each uplink's network to that uplink. Its clients are elsewhere.
			default:
				return Detour{
					To:    to,
					From:  f.from,
					In:    p.names[f.in],
					Out:   cmp.Or(p.names[r.link], "another interface"),
					Table: r.table,
					mark:  f.mark,
				}, true
			}
		}
	}
	return filtered, isFiltered
}

// fix returns the command that sends a prefix to the main table ahead of all foreign rules.
func (p *policy) fix(prefix netip.Prefix) string {
	ip := "ip"
	first := uint32(bypassPriority)
	if prefix.Addr().Is6() {
		ip = "ip -6"
	}
	for _, r := range slices.Concat(p.foreign, p.pins) {
		if r.family == family(prefix.Addr()) {
			first = min(first, r.priority)
		}
	}

	add := fmt.Sprintf("%s rule add pref %d to %v", ip, max(first, 1)-1, prefix)
	if p.hasBypass || cidr.IsCatchAll(prefix) {
		// The tunnel's own packets must still meet the bypass rules. The kernel skips a goto
		// while its target does not exist.
		return fmt.Sprintf("%s goto %d && %[1]s lookup main", add, bypassPriority)
	}
	return add + " lookup main"
}

// samples returns one host address from each half of a prefix, or its only address.
func samples(p netip.Prefix) []netip.Addr {
	low := p.Masked().Addr()
	if p.IsSingleIP() {
		return []netip.Addr{low}
	}

	b := low.AsSlice()
	b[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	high, _ := netip.AddrFromSlice(b)
	if p.Bits() < low.BitLen()-1 { // The lowest address names the network, unless there are only two (RFC 3021).
		low = low.Next()
	}
	return []netip.Addr{low, high}
}

// lookUp returns the route that the kernel selects for a packet, as "ip route get" does.
func (s *routeSocket) lookUp(to netip.Addr, f flow) (r route, err error) {
	var flags uint32
	if to.Is4() { // For IPv4, the kernel names the routing table of its answer only on request.
		flags = unix.RTM_F_LOOKUP_TABLE
	}

	m := []byte{byte(family(to)), byte(to.BitLen()), byte(f.from.BitLen()), 0, 0, 0, 0, 0}
	m = binary.NativeEndian.AppendUint32(m, flags)
	m = appendAttribute(m, unix.RTA_DST, to.AsSlice())
	m = appendAttribute(m, unix.RTA_IP_PROTO, []byte{f.proto})
	m = appendAttribute(m, unix.RTA_DPORT, binary.BigEndian.AppendUint16(nil, f.port))
	m = appendAttribute(m, unix.RTA_SPORT, binary.BigEndian.AppendUint16(nil, f.sourcePort))
	if f.from.IsValid() {
		m = appendAttribute(m, unix.RTA_SRC, f.from.AsSlice())
	}
	if f.mark != 0 {
		m = appendUint32Attribute(m, unix.RTA_MARK, f.mark)
	}
	if f.user != 0 {
		m = appendUint32Attribute(m, unix.RTA_UID, f.user)
	}
	if f.in != 0 {
		m = appendUint32Attribute(m, unix.RTA_IIF, uint32(f.in))
	}

	err = s.request(unix.RTM_GETROUTE, unix.NLM_F_ACK, m, func(m []byte) { r, _ = parseRoute(m) })
	if err == nil && r.discards() {
		err = unix.EHOSTUNREACH
	}
	return r, err
}
