package doctor

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/firewall"
)

// checkInput checks whether the host's firewall lets peers connect to the listening port, and to its brokers.
func (d *doctor) checkInput(ctx context.Context) {
	host, service, _ := net.SplitHostPort(d.cfg.Listen)
	port, _ := strconv.ParseUint(service, 10, 16)
	address, _ := netip.ParseAddr(host)
	if port == 0 || address.IsLoopback() || host == "localhost" {
		return
	}
	n := d.outsideNetwork()
	first := firewall.Packet{
		Hook:  firewall.Input,
		Ports: []uint16{uint16(port)},
		IPv6:  address.Is6() && !address.IsUnspecified(),
	}
	hasAddress := func(v6 bool) bool {
		return slices.ContainsFunc(n.Addresses, func(own firewall.Segment) bool {
			return own.Prefix.Addr().Is6() == v6
		})
	}
	dualStack := (host == "" || address.IsUnspecified()) && hasAddress(true)
	if dualStack && !hasAddress(false) {
		first.IPv6 = true
		dualStack = false
	}
	if uplinks := n.Uplinks(d.dialledAddress(), d.transit().lans); len(uplinks) > 0 {
		first.In = uplinks[0]
	}
	rules := d.host.firewall().Read(ctx)
	isOpen := d.checkListenPort(ctx, rules, first, d.awaitsPeers())
	if dualStack && isOpen {
		first.IPv6 = true
		isOpen = d.checkListenPort(ctx, rules, first, false)
	}
	if isOpen {
		d.reportUnblocked(rules, firewall.Input, "no input chain drops all connections to port %d", port)
	}
	d.checkBrokerInput(ctx, rules)
}

// dialledAddress returns the address at which peers reach this gateway, if the configuration has it.
func (d *doctor) dialledAddress() netip.Addr {
	at, err := netip.ParseAddrPort(d.cfg.Listen)
	if (err != nil || at.Addr().IsUnspecified()) && d.cfg.Enrol != nil {
		at, _ = netip.ParseAddrPort(d.cfg.Enrol.Endpoint)
	}
	return at.Addr()
}

// checkBrokerInput reports the chains that keep the sites from a broker on this host.
func (d *doctor) checkBrokerInput(ctx context.Context, rules *firewall.Ruleset) {
	for _, at := range append(localBrokers(d.cfg), d.adoptedOnHost()...) {
		// Without a listener, a NAT rule may send the clients to a container, past the input chains.
		for _, protocol := range d.host.setup().Transports(at) {
			port := firewall.Port{Protocol: protocol, Number: at.Port()}
			switch v := rules.Judge(port.Arriving(d.tunnelInterface(), at.Addr().Is6())); v.Outcome {
			case firewall.Dropped:
				d.warn(subjectFirewall, d.firewallFix(ctx, rules, firewall.Needs{Private: []firewall.Port{port}}),
					"%v drops %s connections from the tunnel to %v", v.Chain, strings.ToUpper(protocol), at)
			case firewall.ProbablyDropped:
				d.skip(subjectFirewall,
					"not checked: in %v, only a rule that doctor cannot evaluate may accept connections from the tunnel to %v",
					v.Chain, at)
			}
		}
	}
}

// awaitsPeers reports whether the gateway depends on incoming connections.
func (d *doctor) awaitsPeers() bool {
	return machine.EnrolsSites(d.cfg) ||
		len(d.cfg.Peers) == 0 ||
		slices.ContainsFunc(d.cfg.Peers, func(p engine.Peer) bool { return p.Endpoint == "" })
}

// checkListenPort objects if a chain drops p for any of the transports, and reports whether it has found nothing
// to say. If required is set, it is a failure when no transport can pass on any interface.
func (d *doctor) checkListenPort(
	ctx context.Context, rules *firewall.Ruleset, p firewall.Packet, required bool,
) (isOpen bool) {
	var protocols, blocked []string
	if d.hasQUIC() {
		protocols = append(protocols, "udp")
	}
	if d.hasTCP() {
		protocols = append(protocols, "tcp")
	}
	needs := firewall.Needs{Endpoint: d.dialledAddress()}
	worst := firewall.Verdict{Outcome: firewall.Passed}
	everywhere := true
	for _, p.Protocol = range protocols {
		v := rules.Judge(p)
		worst = worst.Worse(v)
		if v.Outcome != firewall.Dropped {
			continue
		}
		blocked = append(blocked, strings.ToUpper(p.Protocol))
		needs.Public = append(needs.Public, firewall.Port{Protocol: p.Protocol, Number: p.Ports[0]})
		anywhere := p
		anywhere.In = ""
		everywhere = everywhere && rules.Judge(anywhere).Outcome == firewall.Dropped
	}
	if worst.Outcome == firewall.ProbablyDropped {
		d.skip(subjectFirewall,
			"not checked: in %v, only a rule that doctor cannot evaluate may accept connections to port %d",
			worst.Chain, p.Ports[0])
	}
	if len(blocked) == 0 {
		return worst.Outcome > firewall.ProbablyDropped
	}
	say := d.warn
	where := ""
	about := subjectFirewall
	if required && len(blocked) == len(protocols) && (everywhere || !d.hasPeerUp()) {
		about = subjectClosedPort
	}
	if p.IPv6 {
		where = " over IPv6"
	}
	if !everywhere {
		where += " on " + p.In
	} else if required && len(blocked) == len(protocols) {
		say = d.fail
	}
	say(about, d.firewallFix(ctx, rules, needs),
		"%v drops connections to %s port %d%s", worst.Chain, strings.Join(blocked, " and "), p.Ports[0], where)
	return false
}
