package firewall

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// A uciConfig holds the values of OpenWrt's sections and options, by names such as "network.lan.device".
type uciConfig map[string][]string

// parseUCI parses the output of "uci show". The values that matter here have no spaces or quotes of their own.
func parseUCI(text string) uciConfig {
	c := uciConfig{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(line, "="); ok {
			c[name] = strings.Fields(strings.ReplaceAll(value, "'", ""))
		}
	}
	return c
}

// zones returns the names of the firewall's sections that define a zone.
func (c uciConfig) zones() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(name string) bool {
		return !strings.HasPrefix(name, "firewall.") ||
			strings.Count(name, ".") != 1 ||
			!slices.Equal(c[name], []string{"zone"})
	})
}

// zonesOf returns the zones that have the packet's interface. If that is unknown, as for a network that is down,
// it returns those in which the router is to have one of the packet's source addresses.
func (c uciConfig) zonesOf(p Packet) (names []string) {
	for _, section := range c.zones() {
		devices := slices.Clone(c[section+".device"])
		var addresses []string
		for _, network := range c[section+".network"] {
			options := "network." + network
			devices = slices.Concat(devices, c[options+".device"],
				c[options+".ifname"], []string{"br-" + network, "pppoe-" + network})
			addresses = slices.Concat(addresses, c[options+".ipaddr"], c[options+".ip6addr"])
		}
		isInterface := func(device string) bool {
			return matchInterface(strings.Replace(device, "+", "*", 1), p.In, "") == always
		}
		isSource := func(text string) bool {
			text, _, _ = strings.Cut(text, "/")
			own, _ := netip.ParseAddr(text) // An invalid address is in no prefix.
			return slices.ContainsFunc(p.From, func(from netip.Prefix) bool {
				return from.Bits() > 0 && from.Contains(own)
			})
		}
		if (p.In != "" && slices.ContainsFunc(devices, isInterface)) ||
			(p.In == "" && slices.ContainsFunc(addresses, isSource)) {
			names = append(names, c[section+".name"]...)
		}
	}
	return names
}
