package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A chainWalk records how a forward chain and its jump targets treat tunnel traffic.
type chainWalk struct {
	device string
	peers  []engine.Peer
	unread []*chain

	in, out bool // A rule matches packets from the tunnel (in) or to it (out).
	replies bool // A rule accepts established connections.
	others  bool // A rule accepts other traffic, which may include the tunnel's.
}

// read walks a chain and returns its first unconditional verdict, or nil if there is none.
func (p *chainWalk) read(c *chain) rule {
	for _, line := range c.lines {
		r := parseRule(line)
		if len(r) == 0 {
			continue
		}
		if r[:1].has("accept", "drop", "reject") {
			p.others = p.others || r.has("accept")
			return r
		}
		if r.has("established") && r.has("accept") && !r.has("new") {
			p.replies = true
			continue
		}
		p.others = p.others || r.has("accept")
		target := slices.IndexFunc(p.unread, func(o *chain) bool { return o.table == c.table && o.name == r[len(r)-1] })
		if target >= 0 || r.has("accept", "jump", "goto") {
			p.match(r)
		}
		if target >= 0 {
			next := p.unread[target]
			p.unread = slices.Delete(p.unread, target, target+1)
			if last := p.read(next); last != nil && len(r) <= 2 { // The jump is unconditional.
				return last
			}
		}
	}
	return nil
}

// match records the directions in which a rule matches the tunnel.
func (p *chainWalk) match(r rule) {
	var way *bool
	for i, word := range r {
		switch {
		case word == "!=" || i > 0 && r[i-1] == "!":
			way = nil
		case r[i:i+1].has("iif", "iifname", "saddr", "-i", "-s"):
			way = &p.in
		case r[i:i+1].has("oif", "oifname", "daddr", "-o", "-d"):
			way = &p.out
		case way != nil && p.names(word):
			*way = true
		}
	}
}

// names reports whether a word matches the TUN interface or a peer's subnet.
func (p *chainWalk) names(word string) bool {
	prefix, _ := netip.ParsePrefix(word) // An invalid prefix overlaps nothing.
	if a, err := netip.ParseAddr(word); err == nil {
		prefix = netip.PrefixFrom(a, a.BitLen())
	}
	device, _ := path.Match(strings.Replace(word, "+", "*", 1), p.device)
	return device || slices.ContainsFunc(p.peers, func(peer engine.Peer) bool {
		return slices.ContainsFunc(peer.Allowed, func(a engine.Prefix) bool { return a.Overlaps(prefix) })
	})
}

// reportUnblocked reports that no chain in s is at fault, unless the rules could not be read.
func (d *doctor) reportUnblocked(s ruleset, hook, finding string) {
	switch {
	case s.err != nil:
		d.warn("firewall", "try sudo", "cannot read the %s chains: %v", hook, s.err)
	case s.listed:
		d.ok("firewall", "%s", finding)
	default:
		d.skip("firewall", "%s chains not checked: neither nft nor iptables-save is installed", hook)
	}
}

// saveRules ends the fixes that change the running firewall.
const saveRules = "; also add these rules to the saved firewall configuration"

// forEachLAN explains the forward rules. Without a prefix, they would let any network into the tunnel.
const forEachLAN = ", where LAN is each prefix on this side that uses the tunnel (for IPv6, nft needs ip6 instead of ip)"

// checkFirewall checks whether the host's firewall lets packets be forwarded to and from the tunnel.
func (d *doctor) checkFirewall(ctx context.Context) {
	t := d.transit()
	if !t.needed() {
		return
	}
	before, s := d.failures+d.warnings, d.host.readRuleset(ctx, t.v4, t.v6)
	d.checkChains(ctx, t, s.iptables, "%[1]s -I %[2]s -i %[3]s -d LAN -j ACCEPT && %[1]s -I %[2]s -o %[3]s -s LAN -j ACCEPT")
	d.checkChains(ctx, t, s.nft, "nft insert rule %[1]s %[2]s iifname %[3]s ip daddr LAN accept && nft insert rule %[1]s %[2]s oifname %[3]s ip saddr LAN accept")
	if d.failures+d.warnings == before {
		d.reportUnblocked(s, "forward", "no forward chain appears to block the tunnel")
	}
}

// checkChains checks the forward chains. admit is the format of the commands that allow tunnel
// traffic. Its arguments are the table, the chain and the interface.
func (d *doctor) checkChains(ctx context.Context, t transit, all []*chain, admit string) {
	for _, c := range all {
		if !c.forward {
			continue
		}
		p := chainWalk{device: d.tunnelInterface(), peers: d.cfg.Peers, unread: slices.Clone(all)}
		drops := c.drops
		if last := p.read(c); last != nil {
			drops = !last.has("accept")
		}
		admitted := p.in && p.out || p.replies && (p.in || p.out)
		if (!drops || admitted) && !t.isDroppedBy(c, all, p.device) {
			continue
		}
		say := d.fail
		if p.others || t.unknown {
			say = d.warn
		}
		fix := fmt.Sprintf(admit, c.table, c.name, p.device) + forEachLAN + saveRules
		if c.isFirewalld() {
			fix = cmp.Or(d.firewalldFix(ctx, hostsetup.Gateway{LANs: t.lans}),
				"give "+p.device+" a zone with firewall-cmd, and add a policy for each direction between it and the LAN's zone")
		}
		say("firewall", fix, "chain %s of %s drops forwarded packets by default and does not allow %s in both directions", c.name, c.table, p.device)
	}
}

// isDroppedBy reports whether a forward chain is certain to drop new connections both into and out
// of the tunnel. A rule that mentions the tunnel may only lead to a zone that rejects everything.
func (t *transit) isDroppedBy(c *chain, all []*chain, tunnel string) bool {
	v6 := c.isIPv6() || !t.v4
	for _, protocol := range []string{"tcp", "udp"} {
		inbound := arrival{protocol: protocol, v6: v6, iface: tunnel}
		outbound := arrival{protocol: protocol, v6: v6, egress: tunnel}
		if !inbound.isDroppedBy(c, all) || !outbound.isDroppedBy(c, all) {
			return false
		}
	}
	return true
}

// tunnelInterface returns the name that the TUN interface has or will have.
func (d *doctor) tunnelInterface() string {
	return cmp.Or(d.runningInterface(), d.cfg.TUN.Name, "sheaf0")
}

// firewalldFix returns the commands that "sheaf init" would print for a gateway's needs. They go on
// after an error, because the tunnel's zone or policies may exist already.
func (d *doctor) firewalldFix(ctx context.Context, g hostsetup.Gateway) string {
	fix := strings.Join(d.setupWithInterfaces().FirewalldCommands(ctx, g), "; ")
	if d.cfg.TUN != nil {
		fix = strings.ReplaceAll(fix, "=sheaf0", "="+display.ShellQuote(d.tunnelInterface()))
	}
	return fix
}

// setupWithInterfaces returns the host as "sheaf init" sees it, with its interfaces outside the tunnel.
func (d *doctor) setupWithInterfaces() *hostsetup.Host {
	h := d.host.setup()
	h.Interfaces = map[netip.Addr]hostsetup.Interface{}
	for _, a := range d.ownAddresses() {
		h.Attached = append(h.Attached, a.prefix)
		h.Interfaces[a.prefix.Addr()] = hostsetup.Interface{Name: a.iface}
	}
	return h
}
