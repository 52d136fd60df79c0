package replaycmd

import (
	"cmp"
	"fmt"
	"io"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/store/setkeys"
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

// applySiteSettings replaces a hub's own settings with those that it sends to its sites, because
// replay takes the windows of the clients' gateway.
func applySiteSettings(c *engine.Config) {
	s := c.Sites
	if s == nil {
		return
	}
	c.Profile = cmp.Or(s.Profile, c.Profile)
	c.Window = cmp.Or(s.Window, c.Window)
	c.Quiet = cmp.Or(s.Quiet, c.Quiet)
	c.AckWait = cmp.Or(s.AckWait, c.AckWait)
	c.PingWait = cmp.Or(s.PingWait, c.PingWait)
	switch on, off := setkeys.SplitMode(s, nil); {
	case on:
		t := s.Split
		c.Split = &config.Split{Window: t.Window, ConfirmWindow: t.ConfirmWindow, Urgent: t.Urgent, Servers: t.Servers, Heartbeat: t.Heartbeat}
	case off:
		c.Split = nil
	}
}
