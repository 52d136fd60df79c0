package doctor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// checkInput checks whether the host's firewall lets peers connect to the listening port.
func (d *doctor) checkInput(ctx context.Context) {
	host, service, _ := net.SplitHostPort(d.cfg.Listen)
	port, _ := strconv.Atoi(service)
	address, _ := netip.ParseAddr(host)
	if port == 0 || address.IsLoopback() || host == "localhost" {
		return
	}
	n := d.net
	if n == nil {
		n, _ = d.host.network()
		if n == nil {
			n = new(network) // The rules are then read for an unknown interface.
		}
	}
	first := arrival{port: port, v6: address.Is6() && !address.IsUnspecified()}
	hasAddress := func(v6 bool) bool {
		return slices.ContainsFunc(n.addresses, func(a netEntry) bool {
			return a.prefix.Addr().Is6() == v6 && a.prefix.Addr().IsGlobalUnicast() && a.iface != d.runningInterface()
		})
	}
	dualStack := (host == "" || address.IsUnspecified()) && hasAddress(true)
	if dualStack && !hasAddress(false) {
		first.v6, dualStack = true, false
	}
	if up := n.uplink(); up != nil {
		first.iface = up.name
	}
	if i := slices.IndexFunc(n.addresses, func(a netEntry) bool { return a.prefix.Addr() == d.dialledAddress() }); i >= 0 {
		first.iface = n.addresses[i].iface
	}
	before, s := d.failures+d.warnings, d.host.readRuleset(ctx, !first.v6, first.v6)
	d.checkInputChains(ctx, s, first, d.awaitsPeers())
	if dualStack && d.failures+d.warnings == before {
		first.v6 = true
		d.checkInputChains(ctx, d.host.readRuleset(ctx, false, true), first, false)
	}
	if d.failures+d.warnings == before {
		d.reportUnblocked(s, "input", fmt.Sprintf("no input chain drops all connections to port %d", port))
	}
	d.checkBrokerInput(ctx)
}

// dialledAddress returns the address at which peers reach this gateway, if the configuration has it.
func (d *doctor) dialledAddress() netip.Addr {
	at, err := netip.ParseAddrPort(d.cfg.Listen)
	if (err != nil || at.Addr().IsUnspecified()) && d.cfg.Enrol != nil {
		at, _ = netip.ParseAddrPort(d.cfg.Enrol.Endpoint)
	}
	return at.Addr()
}

// checkBrokerInput reports the input chains that keep the sites from a broker on this host.
func (d *doctor) checkBrokerInput(ctx context.Context) {
	for _, at := range append(localBrokers(d.cfg), d.adoptedOnHost()...) {
		// Without a listener, a NAT rule may send the clients to a container, past the input chains.
		for _, protocol := range d.host.setup().Transports(at) {
			d.checkBrokerChains(ctx, protocol, at)
		}
	}
}

func (d *doctor) checkBrokerChains(ctx context.Context, protocol string, at netip.AddrPort) {
	a := arrival{protocol: protocol, port: int(at.Port()), v6: at.Addr().Is6(), iface: d.tunnelInterface()}
	s := d.host.readRuleset(ctx, !a.v6, a.v6)
	for _, c := range s.inputChainsThatDrop(a) {
		format := "nft insert rule %s %s iifname %s %s dport %d accept"
		if slices.Contains(s.iptables, c) {
			format = "%s -I %s -i %s -p %s --dport %d -j ACCEPT"
		}
		fix := fmt.Sprintf(format, c.table, c.name, a.iface, protocol, a.port) + saveRules
		if c.isFirewalld() {
			fix = d.firewalldFix(ctx, hostsetup.Gateway{Brokers: []netip.AddrPort{at}})
		}
		d.warn("firewall", fix, "chain %s of %s drops %s connections from the tunnel to %v", c.name, c.table, strings.ToUpper(protocol), at)
	}
}

// awaitsPeers reports whether the gateway depends on incoming connections.
func (d *doctor) awaitsPeers() bool {
	return d.cfg.Enrol != nil || len(d.cfg.Peers) == 0 || slices.ContainsFunc(d.cfg.Peers, func(p engine.Peer) bool { return p.Endpoint == "" })
}

// checkInputChains reports the chains that drop a for any of the transports. If required is set, it
// is a failure when no transport can pass on any interface.
func (d *doctor) checkInputChains(ctx context.Context, s ruleset, a arrival, required bool) {
	var protocols []string
	if d.hasQUIC() {
		protocols = append(protocols, "udp")
	}
	if d.hasTCP() {
		protocols = append(protocols, "tcp")
	}
	all := slices.Concat(s.iptables, s.nft)
	for _, c := range all {
		if !c.input {
			continue
		}
		format := "nft insert rule %s %s %s dport %d accept"
		if slices.Contains(s.iptables, c) {
			format = "%s -I %s -p %s --dport %d -j ACCEPT"
		}
		var blocked, fixes []string
		everywhere := true
		for _, a.protocol = range protocols {
			if !a.isDroppedBy(c, all) {
				continue
			}
			blocked, fixes = append(blocked, strings.ToUpper(a.protocol)), append(fixes, fmt.Sprintf(format, c.table, c.name, a.protocol, a.port))
			anywhere := a
			anywhere.iface = ""
			everywhere = everywhere && anywhere.isDroppedBy(c, all)
		}
		if len(blocked) == 0 {
			continue
		}
		say, where := d.warn, ""
		if a.v6 {
			where = " over IPv6"
		}
		if !everywhere {
			where += " on " + a.iface
		} else if required && len(blocked) == len(protocols) {
			say = d.fail
		}
		fix := strings.Join(fixes, " && ") + saveRules
		if c.isFirewalld() {
			fix = d.firewalldFix(ctx, hostsetup.Gateway{Listen: uint16(a.port), Endpoint: d.dialledAddress()})
		}
		say("firewall", fix, "chain %s of %s drops connections to %s port %d%s", c.name, c.table, strings.Join(blocked, " and "), a.port, where)
	}
}

// inputChainsThatDrop returns the input chains that would drop a connection.
func (s ruleset) inputChainsThatDrop(a arrival) (dropping []*chain) {
	all := slices.Concat(s.iptables, s.nft)
	for _, c := range all {
		sameVersion := c.isIPv6() == a.v6 || c.isDualStack()
		if c.input && sameVersion && a.isDroppedBy(c, all) {
			dropping = append(dropping, c)
		}
	}
	return dropping
}
