package settings

import (
	"log/slog"

	"sheaf/engine/config"
)

// AtStart returns the configuration with which a site would start: its own, with the settings that it has stored from
// its hub. Without settings_from, or after an error, that is cfg itself.
func AtStart(cfg *config.Config) (*config.Config, error) {
	return withStored(cfg, DescribeHost(cfg.TUN != nil))
}

// AtBoot is like [AtStart] at a time when the host's networks may be missing.
func AtBoot(cfg *config.Config) (*config.Config, error) {
	return withStored(cfg, func() Host {
		host := DescribeHost(true)()
		host.IsBooting = true
		return host
	})
}

// withStored judges the hub's routes by the given host.
func withStored(cfg *config.Config, host func() Host) (*config.Config, error) {
	if cfg.SettingsFrom == "" {
		return cfg, nil
	}
	site, err := Open(config.Normalize(cfg), host, slog.New(slog.DiscardHandler))
	if err != nil {
		return cfg, err
	}
	return site.Config(), nil
}
