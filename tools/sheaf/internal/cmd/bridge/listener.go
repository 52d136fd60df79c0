package bridge

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

const fixListen = "repeat this command with --listen for each address that devices dial"

// listenAddresses returns the addresses of the devices' listener, or nil for all. The listener serves loopback. An
// installed one also keeps its addresses, and a new one serves the site's LANs.
func (c *command) listenAddresses(s *site, plan *hostsetup.BridgePlan) ([]netip.Addr, error) {
	named, err := parseListen(c.listen)
	switch {
	case err != nil:
		return nil, cli.UsageError(c.Command, err)
	case plan.Setting.Port == 0 && len(named) > 0:
		return nil, errors.New("mosquitto has listeners or access rules of its own, which stay as they are; leave out --listen")
	case plan.Setting.Port == 0, slices.ContainsFunc(named, netip.Addr.IsUnspecified):
		return nil, nil
	case len(named) == 0 && plan.HasListener():
		if lost := plan.LostAddresses(c.host.ReadNetwork()); len(lost) > 0 {
			c.warn("the listener is on %s, which this host does not have; if its address has changed, %s",
				display.List(lost), fixListen)
		}
		c.warnOfUnservedLANs(s, plan.Previous.Listen)
		if plan.Previous.Listen == nil {
			return nil, nil
		}
		named = plan.Previous.Listen
	case len(named) == 0:
		named = c.lanAddresses(s)
		if len(named) == 0 {
			c.warn("no LAN was found, so the listener serves only this host; for devices on other hosts, %s", fixListen)
		} else {
			c.warnOfUnservedLANs(s, named)
		}
	}
	all := c.host.LoopbackAddresses()
	for _, a := range named {
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all, nil
}

func parseListen(words []string) (all []netip.Addr, err error) {
	for _, word := range words {
		a, err := netip.ParseAddr(word)
		isUsable := a.IsGlobalUnicast() || a.IsLoopback() || a.IsUnspecified() || (a.Is4() && a.IsLinkLocalUnicast())
		if err != nil || !isUsable || a.Zone() != "" {
			return nil, fmt.Errorf("--listen %q: expected an address of the broker's host, such as 192.168.1.1, or 0.0.0.0 for all", word)
		}
		all = append(all, a.Unmap())
	}
	return all, nil
}

// lanAddresses returns this host's addresses for the LANs that the site was invited with, or else a guess.
func (c *command) lanAddresses(s *site) (all []netip.Addr) {
	lans := s.facts.Invited().LANs
	if len(lans) == 0 {
		return c.host.GuessLANAddresses()
	}
	for _, lan := range lans {
		all = append(all, c.host.AddressesFor(lan)...)
	}
	return all
}

// warnOfUnservedLANs names the devices that cannot reach a listener. listen is nil for all addresses.
func (c *command) warnOfUnservedLANs(s *site, listen []netip.Addr) {
	if listen == nil {
		return
	}
	for _, lan := range s.facts.Invited().LANs {
		own := c.host.AddressesFor(lan)
		if !slices.ContainsFunc(listen, func(a netip.Addr) bool { return lan.Contains(a) || slices.Contains(own, a) }) {
			c.warn("the listener has no address for the LAN %v; if that has devices, %s", lan, fixListen)
		}
	}
}
