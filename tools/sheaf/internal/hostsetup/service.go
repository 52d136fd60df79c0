package hostsetup

import (
	"context"
	"slices"

	"sheaf/tools/sheaf/internal/display"
)

// service offers to start the packaged service, or says how to run the gateway without it.
func (h *Host) service(ctx context.Context, g Gateway) offer {
	commands := h.serviceCommands(ctx, g.Config)
	if commands == nil {
		heading := "Start the gateway, unless it is running"
		if g.Changed {
			heading = "Stop the gateway if it is running, and start it again"
		}
		return offer{manual: step{heading, []string{h.Command("up", g.Config)}}}
	}
	return offer{
		question: "Start the sheaf service, now and at boot?",
		manual:   step{"Start the gateway, now and at boot", h.asRoot(commands...)},
		apply: func() (string, error) {
			for _, c := range commands {
				if _, err := h.Run(ctx, c); err != nil {
					return "", err
				}
			}
			return "Started the sheaf service and enabled it at boot.", nil
		},
	}
}

// serviceCommands returns nil unless a service can run the configuration without displacing
// another one. It restarts the service, which may still be running with a file that was moved away.
func (h *Host) serviceCommands(ctx context.Context, config string) []string {
	switch {
	case config != h.DefaultConfig():
	case h.has("/run/systemd/system") && h.query(ctx, "systemctl show -P LoadState sheaf") == "loaded":
		return []string{"systemctl enable sheaf", "systemctl restart sheaf"}
	case h.isOpenWrt() && h.has("/etc/init.d/sheaf"):
		file := h.query(ctx, "uci -q get sheaf.main.config_file")
		enabled := slices.Contains([]string{"1", "on", "true", "yes", "enabled"}, h.query(ctx, "uci -q get sheaf.main.enabled"))
		if file == config || file == "" && !enabled {
			return []string{
				"uci set sheaf.main.config_file=" + config, "uci set sheaf.main.enabled=1", "uci commit sheaf",
				"/etc/init.d/sheaf enable", "/etc/init.d/sheaf restart",
			}
		}
	}
	return nil
}

// RestartForKey restarts the packaged systemd service if it is running with a configuration, because it gets
// its key only at start-up. It returns once the gateway is ready, and reports whether it has restarted it.
func (h *Host) RestartForKey(ctx context.Context, config string) (bool, error) {
	if config != h.DefaultConfig() || !h.has("/run/systemd/system") || h.query(ctx, "systemctl show -P ActiveState sheaf") != "active" {
		return false, nil
	}
	_, err := h.Run(ctx, "systemctl restart sheaf")
	return err == nil, err
}

// Command returns the command line that runs a subcommand as root with a configuration.
func (h *Host) Command(subcommand, config string) string {
	if config != h.DefaultConfig() {
		subcommand += " -c " + display.ShellQuote(config)
	}
	return h.asRoot("sheaf " + subcommand)[0]
}
