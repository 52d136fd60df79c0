package replay

import (
	"fmt"
	"io"
	"net"
	"strconv"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/sitekeys"
	"sheaf/tools/sheaf/internal/cli"
)

// load completes the options with the settings that are in effect for the gateway of --config, if any.
func (o *options) load(stderr io.Writer) error {
	if !o.given("config") {
		return o.inherit(new(engine.Config))
	}
	own, err := cli.LoadConfig(o.path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	c, err := engine.WithHubSettings(own)
	if err != nil {
		cli.PrintError(stderr, fmt.Errorf("warning: the hub's stored settings are not used: %w", err))
	}
	c = new(*c) // The result of WithHubSettings must not be modified.
	applySiteSettings(c)
	// A hub's own budget is for all its sites together, but replay forecasts one site's link.
	o.hasSiteBudget = c.Listen != "" && c.PeerBudget != (bill.Budget{})
	if o.hasSiteBudget {
		c.Budget = c.PeerBudget
	}
	return o.inherit(c)
}

// meteredConfig returns the settings that "sheaf init --metered" gives to sites.
func meteredConfig() *engine.Config {
	return &engine.Config{Profile: config.ProfileMetered, Split: new(config.Split)}
}

// adoptedPorts returns the ports of the servers that a site, or the sites of a hub, adopt.
func adoptedPorts(c *engine.Config) (ports []uint16) {
	for _, a := range c.Adopted {
		ports = append(ports, a.Server.Port())
	}
	if c.Sites == nil {
		return ports
	}
	for _, server := range c.Sites.Adopt {
		_, text, _ := net.SplitHostPort(server) // The configuration has been checked.
		port, _ := strconv.ParseUint(text, 10, 16)
		ports = append(ports, uint16(port))
	}
	return ports
}

// applySiteSettings replaces a hub's own settings with those that it sends to its sites, because
// replay takes the windows of the clients' gateway.
func applySiteSettings(c *engine.Config) {
	switch on, off := setkeys.SplitMode(c.Sites, nil); {
	case on:
		c.Split = new(config.Split)
	case off:
		c.Split = nil
	}
	for _, k := range sitekeys.All {
		if k.Rule == sitekeys.OwnWins {
			k.Impose(c, c.Sites)
		}
	}
}

// adopts reports whether a site, or the sites of a hub, adopt a server.
func adopts(c *engine.Config) bool { return len(adoptedPorts(c)) > 0 }
