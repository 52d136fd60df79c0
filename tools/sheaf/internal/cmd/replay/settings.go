package replay

import (
	"fmt"
	"io"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/store/setkeys"
	"sheaf/internal/store/sitekeys"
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
	return o.inherit(c)
}

// meteredConfig returns the settings that "sheaf init --metered" gives to sites.
func meteredConfig() *engine.Config {
	return &engine.Config{Profile: engine.ProfileMetered, Split: new(config.Split)}
}

// adopts reports whether a site, or the sites of a hub, adopt a server.
func adopts(c *engine.Config) bool {
	return len(c.Adopted) > 0 || (c.Sites != nil && len(c.Sites.Adopt) > 0)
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
