package enrol

import (
	"fmt"
	"io"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/cidr"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// slaacBits is the only prefix length with which guests choose their own IPv6 addresses (RFC 4291 section 2.5.1).
const slaacBits = 64

// withoutGuests returns the subnets that the host must forward. The guests' packets do not pass through its kernel.
func (c *joinCommand) withoutGuests(subnets []netip.Prefix) []netip.Prefix {
	cfg, err := cli.LoadConfig(c.config)
	if err != nil || cfg.VM == nil {
		return subnets
	}
	return slices.DeleteFunc(slices.Clone(subnets), func(p netip.Prefix) bool {
		return cidr.AnyCovers(config.GuestNetworks(cfg.VM), p)
	})
}

// addGuests applies --vm to the configuration of a site that has joined. It returns the [vm]
// table, or nil without the flag.
func (c *joinCommand) addGuests(w io.Writer, g *enrol.Grant) (*config.VM, error) {
	if !netstack.HasStack || !c.vm.isSet {
		return nil, nil
	}
	table, err := c.writeGuests(w, g)
	if err != nil {
		return nil, fmt.Errorf(
			"this site has joined as %s, but --vm was not applied: %w; then repeat this command without the token",
			g.Name, err)
	}
	return table, nil
}

func (c *joinCommand) writeGuests(w io.Writer, g *enrol.Grant) (*config.VM, error) {
	before, err := usertext.ReadFile(c.config, config.MaxFileSize)
	if err != nil {
		return nil, err
	}
	after, err := c.withGuests(string(before), g)
	if err != nil {
		return nil, err
	}
	cfg, err := config.Parse([]byte(after))
	if err != nil {
		return nil, err
	}
	if after == string(before) {
		return cfg.VM, nil
	}
	previous := c.config + ".previous"
	isFirstEdit := !c.created && !c.updated
	if isFirstEdit {
		if err := durable.Replace(previous, before, nil); err != nil {
			return nil, err
		}
	}
	if err := configedit.Replace(c.config, []byte(after)); err != nil {
		return nil, err
	}
	if isFirstEdit {
		fmt.Fprintf(w, "Updated [vm] in %s, and saved the previous file as %s.\n", c.config, previous)
	}
	c.updated = !c.created
	c.changed = !c.created
	return cfg.VM, nil
}

// withGuests returns a configuration's text with the guests' networks, and with the host's
// resolvers unless it names its own.
func (c *joinCommand) withGuests(text string, g *enrol.Grant) (string, error) {
	cfg, err := config.Parse([]byte(text))
	if err != nil {
		return "", err
	}
	var current []netip.Prefix
	if cfg.VM != nil {
		current = config.GuestNetworks(cfg.VM)
	}
	networks, err := c.vm.choose(g, c.attached(), current)
	if err == nil && !slices.Equal(networks, current) {
		text, err = configedit.Set(text, "vm", "address", configedit.List(routerAddresses(networks)))
	}
	if err != nil || configedit.Has(text, "vm.dns") {
		return text, err
	}
	return configedit.Set(text, "vm", "dns", configedit.List(c.host.Resolvers()))
}

// routerAddresses returns the gateway's address in each of the guests' networks.
func routerAddresses(networks []netip.Prefix) (addresses []netip.Prefix) {
	for _, n := range networks {
		bits := n.Bits()
		if n.Addr().Is6() {
			bits = max(bits, slaacBits)
		}
		addresses = append(addresses, netip.PrefixFrom(n.Masked().Addr().Next(), bits))
	}
	return addresses
}

// explainGuests shows what --vm has chosen, and the next step.
func (c *joinCommand) explainGuests(w io.Writer, table *config.VM) {
	if table == nil {
		return
	}
	fmt.Fprintf(w, "Virtual machines get their addresses in %s from the gateway.\n",
		display.List(config.GuestNetworks(table)))
	if len(table.DNS) > 0 {
		fmt.Fprintf(w, "It forwards their DNS queries to %s.\n", display.List(table.DNS))
	}
	fmt.Fprintf(w, "When the gateway runs, attach each guest with: %s\n",
		c.host.Command("port add NAME --save", c.config))
}
