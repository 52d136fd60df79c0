package firewall

import (
	"fmt"
	"strconv"

	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/sheaf/internal/base/display"
)

// insertCommand returns the command that makes a chain accept a packet, whose lists have at most one element.
func (c *Chain) insertCommand(p Packet) string {
	switch c.hook { // These hooks know only one of the interfaces.
	case Prerouting:
		p.Out = ""
	case Postrouting:
		p.In = ""
	}
	if c.table.isNft() {
		return fmt.Sprintf("nft insert rule %s %s %s%s accept",
			c.table.family, display.ShellQuote(c.table.name), display.ShellQuote(c.name), c.nftConditions(p))
	}
	command := c.table.program
	if c.table.name != "filter" {
		command += option("-t", c.table.name)
	}
	return command + option("-I", c.name) + iptablesConditions(p) + " -j ACCEPT"
}

// portKeyword returns the name of the server's port in a packet.
func portKeyword(p Packet) string {
	if p.isReply {
		return "sport"
	}
	return "dport"
}

func iptablesConditions(p Packet) string {
	text := option("-i", p.In) + option("-o", p.Out)
	for _, from := range p.From {
		text += " -s " + address(from)
	}
	for _, to := range p.To {
		text += " -d " + address(to)
	}
	for _, port := range p.Ports {
		text += fmt.Sprintf(" -p %s --%s %d", p.Protocol, portKeyword(p), port)
	}
	return text
}

func (c *Chain) nftConditions(p Packet) string {
	text := option("iifname", nftName(p.In)) + option("oifname", nftName(p.Out))
	header := func(address string) string {
		if address == "LAN" && c.table.family == "inet" { // One rule stands for the unknown LANs of both versions.
			return "ip"
		}
		return familyOf(p.IPv6)
	}
	for _, from := range p.From {
		text += fmt.Sprintf(" %s saddr %s", header(address(from)), address(from))
	}
	for _, to := range p.To {
		text += fmt.Sprintf(" %s daddr %s", header(address(to)), address(to))
	}
	for _, port := range p.Ports {
		text += fmt.Sprintf(" %s %s %d", p.Protocol, portKeyword(p), port)
	}
	return text
}

var defaultTunnelName = lazyregexp.New(`^sheaf\d+$`)

// nftName returns an interface's name in quotes if nft might take it for a keyword.
func nftName(name string) string {
	if name == "" || defaultTunnelName().MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}
