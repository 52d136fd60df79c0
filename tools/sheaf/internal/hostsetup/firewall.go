package hostsetup

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

// A dialect holds the commands of one firewall.
type dialect struct {
	listen  []string // These are formats for the protocol and the port.
	zone    []string // These are needed before any rule for the TUN interface.
	broker  []string // These are formats for the port.
	forward []string
	commit  []string
}

var (
	ufw = dialect{
		listen:  []string{"ufw allow %[2]d/%[1]s"},
		broker:  []string{"ufw allow in on sheaf0 to any port %d"},
		forward: []string{"ufw route allow in on sheaf0", "ufw route allow out on sheaf0"},
	}
	// In a zone that accepts everything, the peer's reach setting still applies.
	firewalld = dialect{
		listen: []string{"firewall-cmd --permanent --add-port=%[2]d/%[1]s"},
		zone:   []string{"firewall-cmd --permanent --zone=trusted --add-interface=sheaf0"},
		forward: []string{
			"firewall-cmd --permanent --new-policy=sheaf",
			"firewall-cmd --permanent --policy=sheaf --add-ingress-zone=ANY",
			"firewall-cmd --permanent --policy=sheaf --add-egress-zone=trusted",
			"firewall-cmd --permanent --policy=sheaf --set-target=ACCEPT",
		},
		commit: []string{"firewall-cmd --reload"},
	}
	openWrt = dialect{
		listen: []string{uciSection("sheaf_%[1]s", "rule", "src=wan proto=%[1]s dest_port=%[2]d target=ACCEPT")},
		zone:   []string{uciSection("sheaf", "zone", "name=sheaf device=sheaf0 input=ACCEPT output=ACCEPT forward=REJECT")},
		forward: []string{
			uciSection("sheaf_in", "forwarding", "src=sheaf dest=lan"),
			uciSection("sheaf_out", "forwarding", "src=lan dest=sheaf"),
		},
		commit: []string{"uci commit firewall", "/etc/init.d/firewall reload"},
	}
)

func uciSection(name, kind, options string) string {
	return "uci set firewall." + name + "=" + kind + "; for o in " + options + "; do uci set firewall." + name + ".$o; done"
}

func (d dialect) commands(g Gateway) (all []string) {
	for _, format := range d.listen {
		if g.Listen != 0 {
			all = append(all, fmt.Sprintf(format, "udp", g.Listen), fmt.Sprintf(format, "tcp", g.Listen))
		}
	}
	if len(g.Brokers) > 0 || len(g.LANs) > 0 {
		all = append(all, d.zone...)
	}
	for _, format := range d.broker {
		for _, port := range g.Brokers {
			all = append(all, fmt.Sprintf(format, port))
		}
	}
	if len(g.LANs) > 0 {
		all = append(all, d.forward...)
	}
	if len(all) == 0 {
		return nil
	}
	return append(all, d.commit...)
}

// firewall returns the rules that a gateway needs, for the firewall that the host uses.
func (h *Host) firewall(ctx context.Context, g Gateway) step {
	var d dialect
	heading := "Open this host's firewall"
	switch {
	case h.isOpenWrt():
		d = openWrt
	case h.query(ctx, "firewall-cmd --state") == "running":
		d = firewalld
	case strings.HasPrefix(h.query(ctx, "env LC_ALL=C ufw status"), "Status: active"):
		d = ufw
	default:
		heading += ", and add the rules to its saved configuration"
		d.addNft(h.query(ctx, "nft -j list chains"))
		for _, program := range []string{"iptables", "ip6tables"} {
			d.addIptables(program, h.query(ctx, program+"-save"))
		}
	}
	return step{heading, h.asRoot(d.commands(g)...)}
}

// addNft adds rules for every filter chain, because a packet must pass all of them. It leaves
// out the chains of iptables, which have the upper-case name of their hook.
func (d *dialect) addNft(listing string) {
	var list struct {
		Nftables []struct {
			Chain struct{ Family, Table, Name, Type, Hook string }
		}
	}
	_ = json.Unmarshal([]byte(listing), &list) // Without nftables there are no chains.
	for _, item := range list.Nftables {
		c := item.Chain
		if c.Type != "filter" || c.Family != "inet" && (c.Family != "ip" && c.Family != "ip6" || c.Name == strings.ToUpper(c.Hook)) {
			continue
		}
		insert := "nft insert rule " + c.Family + " " + display.ShellQuote(c.Table) + " " + display.ShellQuote(c.Name)
		switch format := strings.ReplaceAll(insert, "%", "%%"); c.Hook {
		case "input":
			d.listen = append(d.listen, format+" %s dport %d accept")
			d.broker = append(d.broker, format+" iifname sheaf0 tcp dport %d accept")
		case "forward":
			d.forward = append(d.forward, insert+" iifname sheaf0 accept", insert+" oifname sheaf0 accept")
		}
	}
}

// addIptables adds rules if the saved rules can discard a packet.
func (d *dialect) addIptables(program, saved string) {
	if strings.Contains(saved, " DROP") || strings.Contains(saved, " REJECT") {
		d.listen = append(d.listen, program+" -I INPUT -p %s --dport %d -j ACCEPT")
		d.broker = append(d.broker, program+" -I INPUT -i sheaf0 -p tcp --dport %d -j ACCEPT")
		d.forward = append(d.forward, program+" -I FORWARD -i sheaf0 -j ACCEPT", program+" -I FORWARD -o sheaf0 -j ACCEPT")
	}
}
