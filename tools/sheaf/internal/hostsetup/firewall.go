package hostsetup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

// needs lists what a firewall must let through.
type needs struct {
	listen   []string // These are the protocols of port, which is open to everyone.
	port     uint16
	brokers  []brokerPort // These are open to the tunnel.
	lans     []lan        // Packets are forwarded between the tunnel and these.
	redirect uint16       // This TCP port is open to the LANs, unless it is 0.
}

// A brokerPort is a port of "tcp" or "udp".
type brokerPort struct {
	protocol string
	number   uint16
}

// redirected returns the LANs whose clients connect to the redirect port.
func (n needs) redirected() []lan {
	if n.redirect == 0 {
		return nil
	}
	return n.lans
}

// A lan is a prefix with the interface that leads to it. The interface is empty if it is unknown.
type lan struct {
	prefix netip.Prefix
	device string
}

// pick returns the word for the LAN's IP version.
func (l lan) pick(v4, v6 string) string {
	if l.prefix.Addr().Is4() {
		return v4
	}
	return v6
}

// nftDevice returns the interface's name in quotes, without which nft may take it for a keyword.
func (l lan) nftDevice() string {
	if l.device == "" {
		return ""
	}
	return strconv.Quote(l.device)
}

func (h *Host) needs(g Gateway) needs {
	n := needs{port: g.Listen, redirect: g.Redirect.Port}
	if g.Listen != 0 {
		n.listen = []string{"udp", "tcp"}
	}
	for _, at := range ByPort(g.Brokers) {
		port := at[0].Port()
		n.brokers = append(n.brokers, brokerPort{"tcp", port}) // Brokers with TCP use the UDP protocols' ports too.
		if h.usesUDP(g, port) {
			n.brokers = append(n.brokers, brokerPort{"udp", port})
		}
	}
	for _, prefix := range g.LANs {
		// The interface is known only if the whole prefix is on its link.
		devices := []string{""}
		for _, own := range h.lanAddresses(prefix) {
			if own.Bits() <= prefix.Bits() {
				devices = append(devices, h.Interfaces[own.Addr()].Name)
			}
		}
		slices.Sort(devices)
		devices = slices.Compact(devices)
		if len(devices) > 1 {
			devices = devices[1:]
		}
		for _, device := range devices {
			n.lans = append(n.lans, lan{prefix, device})
		}
	}
	return n
}

// firewall returns the rules that a gateway needs, for the firewall that the host uses. They let
// only the LANs into the tunnel, and let the tunnel only into the LANs and the brokers.
func (h *Host) firewall(ctx context.Context, g Gateway) step {
	var rules commands
	n, heading := h.needs(g), "Open this host's firewall"
	switch {
	case h.isOpenWrt():
		rules.addOpenWrt(n)
	case h.query(ctx, "firewall-cmd --state") == "running":
		rules = h.FirewalldCommands(ctx, g)
	case strings.HasPrefix(h.query(ctx, "env LC_ALL=C ufw status"), "Status: active"):
		rules.addUFW(n)
	default:
		heading += ", and add the rules to its saved configuration"
		rules.addNft(n, h.query(ctx, "nft -j list chains"))
		for _, program := range []string{"iptables", "ip6tables"} {
			rules.addIptables(n, program, h.query(ctx, program+"-save"))
		}
	}
	return step{heading, h.asRoot(rules...)}
}

// FirewalldCommands returns the commands that open firewalld for a gateway.
func (h *Host) FirewalldCommands(ctx context.Context, g Gateway) []string {
	var rules commands
	zoneOf := func(device string) string { return h.query(ctx, "firewall-cmd --get-zone-of-interface="+device) }
	rules.addFirewalld(h.needs(g), h.uplinks(ctx, g), zoneOf)
	return rules
}

// commands collects command lines.
type commands []string

func (c *commands) addf(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

// option returns a keyword and its value as words of a command, or "" if the value is empty.
func option(keyword, value string) string {
	if value == "" {
		return ""
	}
	return " " + keyword + " " + display.ShellQuote(value)
}

func (c *commands) addUFW(n needs) {
	for _, protocol := range n.listen {
		c.addf("ufw allow %d/%s", n.port, protocol)
	}
	for _, port := range n.brokers {
		if port.protocol == "tcp" { // The rule covers UDP too.
			c.addf("ufw allow in on sheaf0 to any port %d", port.number)
		}
	}
	for _, l := range n.redirected() {
		c.addf("ufw allow%s from %v to any port %d proto tcp", option("in on", l.device), l.prefix, n.redirect)
	}
	for _, l := range n.lans {
		c.addf("ufw route allow in on sheaf0%s to %v", option("out on", l.device), l.prefix)
		c.addf("ufw route allow%s out on sheaf0 from %v", option("in on", l.device), l.prefix)
	}
}

// addFirewalld gives the tunnel a zone of its own, because a policy for a shared zone such as
// trusted would also open the other interfaces in it. zoneOf returns "" for the default zone.
func (c *commands) addFirewalld(n needs, uplinks []string, zoneOf func(device string) string) {
	const change = "firewall-cmd --permanent"
	var outside []string
	for _, uplink := range uplinks {
		if zone := zoneOf(uplink); !slices.Contains(outside, zone) {
			outside = append(outside, zone)
		}
	}
	if len(outside) == 0 {
		outside = []string{""}
	}
	for _, zone := range outside {
		if zone != "" {
			zone = " --zone=" + display.ShellQuote(zone)
		}
		for _, protocol := range n.listen {
			c.addf("%s%s --add-port=%d/%s", change, zone, n.port, protocol)
		}
	}
	if len(n.brokers)+len(n.lans) > 0 {
		c.addf("%s --new-zone=sheaf", change)
		c.addf("%s --zone=sheaf --change-interface=sheaf0", change)
	}
	for _, port := range n.brokers {
		c.addf("%s --zone=sheaf --add-port=%d/%s", change, port.number, port.protocol)
	}
	var zones []string
	for _, l := range n.lans {
		zone := ""
		if l.device != "" {
			zone = zoneOf(l.device)
		}
		zones = append(zones, cmp.Or(zone, "ANY"))
		if n.redirect != 0 {
			c.addf("%s%s --add-rich-rule='rule family=%s source address=%v port port=%d protocol=tcp accept'",
				change, option("--zone", zone), l.pick("ipv4", "ipv6"), l.prefix, n.redirect)
		}
	}
	slices.Sort(zones)
	if slices.Contains(zones, "ANY") { // firewalld allows no other zone beside it.
		zones = []string{"ANY"}
	}
	for _, p := range []struct{ name, tunnel, lan, address string }{{"sheaf-in", "ingress", "egress", "destination"}, {"sheaf-out", "egress", "ingress", "source"}} {
		if len(n.lans) == 0 {
			break
		}
		policy := change + " --policy=" + p.name
		c.addf("%s --new-policy=%s", change, p.name)
		c.addf("%s --add-%s-zone=sheaf", policy, p.tunnel)
		for _, zone := range slices.Compact(slices.Clone(zones)) {
			c.addf("%s --add-%s-zone=%s", policy, p.lan, display.ShellQuote(zone))
		}
		for _, l := range n.lans {
			c.addf("%s --add-rich-rule='rule family=%s %s address=%v accept'", policy, l.pick("ipv4", "ipv6"), p.address, l.prefix)
		}
	}
	if len(*c) > 0 {
		c.addf("firewall-cmd --reload")
	}
}

// addOpenWrt gives the tunnel a zone of its own. The peer's reach setting limits its input.
func (c *commands) addOpenWrt(n needs) {
	for _, protocol := range n.listen {
		c.addUCISection("sheaf_"+protocol, "rule", fmt.Sprintf("src=wan proto=%s dest_port=%d target=ACCEPT", protocol, n.port))
	}
	if len(n.brokers)+len(n.lans) > 0 {
		c.addUCISection("sheaf", "zone", "name=sheaf device=sheaf0 input=ACCEPT output=ACCEPT forward=REJECT")
	}
	for i, l := range n.lans {
		c.addUCISection(fmt.Sprint("sheaf_in", i+1), "rule", fmt.Sprintf("src=sheaf dest=lan dest_ip=%v proto=all target=ACCEPT", l.prefix))
		c.addUCISection(fmt.Sprint("sheaf_out", i+1), "rule", fmt.Sprintf("src=lan dest=sheaf src_ip=%v proto=all target=ACCEPT", l.prefix))
	}
	for i, l := range n.redirected() {
		c.addUCISection(fmt.Sprint("sheaf_split", i+1), "rule", fmt.Sprintf("src=lan src_ip=%v proto=tcp dest_port=%d target=ACCEPT", l.prefix, n.redirect))
	}
	if len(*c) > 0 {
		*c = append(*c, "uci commit firewall", "/etc/init.d/firewall reload")
	}
}

func (c *commands) addUCISection(name, kind, options string) {
	c.addf("uci set firewall.%[1]s=%[2]s; for o in %[3]s; do uci set firewall.%[1]s.$o; done", name, kind, options)
}

// addNft adds rules for every filter chain, because a packet must pass all of them. It leaves
// out the chains of iptables, which have the upper-case name of their hook.
func (c *commands) addNft(n needs, listing string) {
	var list struct {
		Nftables []struct {
			Chain struct{ Family, Table, Name, Type, Hook string }
		}
	}
	_ = json.Unmarshal([]byte(listing), &list) // Without nftables there are no chains.
	for _, item := range list.Nftables {
		chain := item.Chain
		if chain.Type != "filter" || chain.Family != "inet" && (chain.Family != "ip" && chain.Family != "ip6" || chain.Name == strings.ToUpper(chain.Hook)) {
			continue
		}
		insert := "nft insert rule " + chain.Family + " " + display.ShellQuote(chain.Table) + " " + display.ShellQuote(chain.Name)
		switch chain.Hook {
		case "input":
			for _, protocol := range n.listen {
				c.addf("%s %s dport %d accept", insert, protocol, n.port)
			}
			for _, port := range n.brokers {
				c.addf("%s iifname sheaf0 %s dport %d accept", insert, port.protocol, port.number)
			}
			for _, l := range n.redirected() {
				if family := l.pick("ip", "ip6"); chain.Family == "inet" || chain.Family == family {
					c.addf("%s%s %s saddr %v tcp dport %d accept", insert, option("iifname", l.nftDevice()), family, l.prefix, n.redirect)
				}
			}
		case "forward":
			for _, l := range n.lans {
				family, device := l.pick("ip", "ip6"), l.nftDevice()
				if chain.Family == "inet" || chain.Family == family {
					c.addf("%s iifname sheaf0%s %s daddr %v accept", insert, option("oifname", device), family, l.prefix)
					c.addf("%s%s oifname sheaf0 %s saddr %v accept", insert, option("iifname", device), family, l.prefix)
				}
			}
		}
	}
}

// addIptables adds rules if the saved rules can discard a packet.
func (c *commands) addIptables(n needs, program, saved string) {
	if !strings.Contains(saved, " DROP") && !strings.Contains(saved, " REJECT") {
		return
	}
	for _, protocol := range n.listen {
		c.addf("%s -I INPUT -p %s --dport %d -j ACCEPT", program, protocol, n.port)
	}
	for _, port := range n.brokers {
		c.addf("%s -I INPUT -i sheaf0 -p %s --dport %d -j ACCEPT", program, port.protocol, port.number)
	}
	for _, l := range n.redirected() {
		if l.pick("iptables", "ip6tables") == program {
			c.addf("%s -I INPUT%s -s %v -p tcp --dport %d -j ACCEPT", program, option("-i", l.device), l.prefix, n.redirect)
		}
	}
	for _, l := range n.lans {
		if l.pick("iptables", "ip6tables") == program {
			c.addf("%s -I FORWARD -i sheaf0%s -d %v -j ACCEPT", program, option("-o", l.device), l.prefix)
			c.addf("%s -I FORWARD%s -o sheaf0 -s %v -j ACCEPT", program, option("-i", l.device), l.prefix)
		}
	}
}
