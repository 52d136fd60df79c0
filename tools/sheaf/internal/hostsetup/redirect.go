package hostsetup

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

// A gateway makes its own connections to servers from these source ports. A rule that redirected
// them would send them back to the gateway.
const FirstOwnPort, LastOwnPort = 12000, 14999

const (
	// firewall4 includes these files in its table. They and the script are kept by a firmware upgrade.
	firewall4File        = "/etc/nftables.d/90-sheaf.nft"
	firewall4AdoptedFile = "/etc/nftables.d/91-sheaf-adopted.nft"
	firewall3Script      = "/etc/sheaf/redirect.sh"
	// maxMultiport is how many ports one iptables rule can list.
	maxMultiport = 15
)

// A Redirect describes the connections that the firewall must send to a gateway for split mode.
type Redirect struct {
	Port        uint16   // Port is the gateway's port, or 0 if it needs no rule.
	ServerPorts []uint16 // ServerPorts lists the ports that the clients connect to.
}

// redirect returns the commands that redirect the LANs' clients and the host's own programs. The rules
// name the LANs, because a redirected connection bypasses the forward chain.
func (h *Host) redirect(ctx context.Context, g Gateway) step {
	if g.Redirect.Port == 0 || len(g.Redirect.ServerPorts) == 0 {
		return step{}
	}
	var c commands
	r, lans := g.Redirect, h.lans(g)
	heading := "Redirect the clients to the gateway, or they will not use split mode"
	hasNft := h.query(ctx, "nft --version") != ""
	switch {
	case h.isOpenWrt() && hasNft && h.has(path.Dir(firewall4File)):
		c.addFile(firewall4File, r.nftChains(lans))
		c.addf("/etc/init.d/firewall reload")
	case h.isOpenWrt():
		// firewall3 runs the script at every reload, and may have kept the earlier rules.
		lines := []string{`add() { p=$1; shift; $p -t nat -C "$@" 2>/dev/null || $p -t nat -I "$@"; }`}
		c.addFile(firewall3Script, append(lines, r.iptablesRules("add %s %s", lans, g.Remote)...))
		c.addf("uci set firewall.sheaf_redirect=include; for o in path=%s reload=1; do uci set firewall.sheaf_redirect.$o; done", firewall3Script)
		c = append(c, "uci commit firewall", "/etc/init.d/firewall reload")
	case hasNft:
		for _, chain := range r.nftChains(lans) {
			c.addf("nft %s", display.ShellQuote("table inet sheaf_split { "+chain+"; }"))
		}
	default:
		c = r.iptablesRules("%s -t nat -I %s", lans, g.Remote)
	}
	if !h.isOpenWrt() {
		heading += ". Also add the rules to the saved firewall configuration"
	}
	return step{heading, h.asRoot(c...)}
}

// addFile adds the commands that write a file. A here-document would not survive the indentation.
func (c *commands) addFile(name string, lines []string) {
	operator := ">"
	for _, line := range lines {
		c.addf("echo %s %s%s", display.ShellQuote(line), operator, name)
		operator = ">>"
	}
}

// nftChains returns chain definitions of one line each. Their rules ask the routing table whether a
// server is behind the tunnel, so they stay correct when the hub changes the site's routes.
func (r Redirect) nftChains(lans []lan) (chains []string) {
	var rules string
	for _, l := range lans {
		rules += l.nftSource() + ` fib daddr oifname "sheaf0" ` + r.nftAction()
	}
	if rules != "" {
		chains = append(chains, "chain sheaf_clients { type nat hook prerouting priority -100;"+rules+" }")
	}
	return append(chains, r.programsChain("sheaf_programs"))
}

// programsChain returns the chain for the host's own programs, whose packets have been routed before it sees them.
func (r Redirect) programsChain(name string) string {
	return fmt.Sprintf(`chain %s { type nat hook output priority -100; oifname "sheaf0" tcp sport != %d-%d %s }`, name, FirstOwnPort, LastOwnPort, r.nftAction())
}

// nftSource returns the conditions that match the LAN's packets, with a leading space.
func (l lan) nftSource() (conditions string) {
	if l.device != "" {
		conditions = " iifname " + strconv.Quote(l.device)
	}
	return fmt.Sprintf("%s %s saddr %v", conditions, l.pick("ip", "ip6"), l.prefix)
}

func (r Redirect) nftAction() string {
	return fmt.Sprintf("tcp dport { %s } redirect to :%d;", joinPorts(r.ServerPorts, ", "), r.Port)
}

// iptablesRules applies a format to the program and the text of each rule. iptables cannot match a
// route before routing, so the rules for the LANs name the remote prefixes.
func (r Redirect) iptablesRules(format string, lans []lan, remote []netip.Prefix) (rules commands) {
	for ports := range slices.Chunk(r.ServerPorts, maxMultiport) {
		action := fmt.Sprintf("-m multiport --dports %s -j REDIRECT --to-ports %d", joinPorts(ports, ","), r.Port)
		for _, program := range []string{"iptables", "ip6tables"} {
			var servers []string
			for _, p := range remote {
				if p.Addr().Is4() == (program == "iptables") {
					servers = append(servers, p.String())
				}
			}
			if len(servers) == 0 {
				continue
			}
			for _, l := range lans {
				for _, server := range servers {
					if l.pick("iptables", "ip6tables") == program {
						rules.addf(format, program, fmt.Sprintf("PREROUTING%s -s %v -d %s -p tcp %s", l.iptablesSource(), l.prefix, server, action))
					}
				}
			}
			rules.addf(format, program, fmt.Sprintf("OUTPUT -o sheaf0 -p tcp ! --sport %d:%d %s", FirstOwnPort, LastOwnPort, action))
		}
	}
	return rules
}

func joinPorts(ports []uint16, separator string) string {
	var texts []string
	for _, port := range ports {
		texts = append(texts, strconv.Itoa(int(port)))
	}
	return strings.Join(texts, separator)
}

// AdoptedRedirectCommands returns the commands that redirect the clients of the adopted servers on some ports. It
// returns none without nftables, because an iptables rule cannot depend on whether the gateway runs.
func (h *Host) AdoptedRedirectCommands(ctx context.Context, g Gateway) []string {
	runsFirewall3 := h.isOpenWrt() && !h.has(path.Dir(firewall4File))
	if runsFirewall3 || h.query(ctx, "nft --version") == "" {
		return nil
	}
	var c commands
	chains := g.Redirect.adoptedChains(h.lans(g))
	if h.isOpenWrt() {
		c.addFile(firewall4AdoptedFile, chains)
		return append(c, "/etc/init.d/firewall reload")
	}
	c.addf("nft add table inet sheaf_adopted")
	c.addf("nft delete table inet sheaf_adopted")
	for _, chain := range chains {
		c.addf("nft %s", display.ShellQuote("table inet sheaf_adopted { "+chain+"; }"))
	}
	return c
}

// adoptedChains is like nftChains for adopted servers. Their rules match only while the gateway steers a server into
// the tunnel, so they stay correct after a fall-back, a crash, or a change of the server's address.
//
// The route look-up of a firewall has no port, so the gateway has policy rules that take it from the upper half of the
// mark. The second XOR restores the mark, whether or not the client is redirected.
func (r Redirect) adoptedChains(lans []lan) (chains []string) {
	var rules string
	for _, l := range lans {
		for _, port := range r.ServerPorts {
			clients := fmt.Sprintf("%s tcp dport %d", l.nftSource(), port)
			toggle := fmt.Sprintf("meta mark set meta mark xor %#x", uint32(port)<<16)
			rules += fmt.Sprintf(`%[1]s %[2]s fib daddr . mark oifname "sheaf0" %[2]s redirect to :%[3]d;%[1]s %[2]s;`, clients, toggle, r.Port)
		}
	}
	if rules != "" {
		chains = append(chains, "chain sheaf_adopted_clients { type nat hook prerouting priority -100;"+rules+" }")
	}
	return append(chains, r.programsChain("sheaf_adopted_programs"))
}

// commands collects command lines.
type commands []string

func (c *commands) addf(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

// A lan is a prefix with the interface that leads to it. The interface is empty if it is unknown.
type lan struct {
	prefix netip.Prefix
	device string
}

func (h *Host) lans(g Gateway) (all []lan) {
	n, _ := h.Firewall.Network() // Without it, the rules name no interface.
	for _, prefix := range g.LANs {
		l := lan{prefix: prefix}
		if segments := n.Without(g.tunnel()).Segments(prefix); len(segments) == 1 && segments[0].Prefix == prefix {
			l.device = segments[0].Interface
		}
		all = append(all, l)
	}
	return all
}

// pick returns the word for the LAN's IP version.
func (l lan) pick(v4, v6 string) string {
	if l.prefix.Addr().Is4() {
		return v4
	}
	return v6
}

func (l lan) iptablesSource() string {
	if l.device == "" {
		return ""
	}
	return " -i " + display.ShellQuote(l.device)
}
