package admin

import (
	"errors"
	"log/slog"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/internal/base/controlpath"
)

// Open opens the sockets of a gateway's configuration. It goes on without a control socket that cannot be stored.
func Open(cfg *config.Config, network localnet.Network, log *slog.Logger) (*Server, error) {
	token, err := pageToken(cfg, log)
	if err != nil {
		return nil, err
	}

	sockets := Config{
		Control: config.ControlPath(cfg), Metrics: cfg.Metrics, Page: cfg.PageAddress(), PageToken: token,
		SummaryMetrics: cfg.MetricsDetail == config.MetricsSummary,
		Network:        network,
		File:           cfg.File(),
	}

	server, err := Listen(sockets)
	if errors.Is(err, controlpath.ErrControl) && cfg.Control == "" {
		// A gateway that has started at the same moment may have taken the shared socket.
		sockets.Control = config.ControlPath(cfg)
		server, err = Listen(sockets)
	}
	if IsStorageFault(err) {
		log.Warn("running without a control socket, so commands cannot reach this gateway; set control to a path on writable storage",
			"err", err)
		sockets.Control = ""
		return Listen(sockets)
	}
	return server, err
}

// ReloadPage applies the address of the status page, and reads its token again.
func (s *Server) ReloadPage(cfg *config.Config, log *slog.Logger) error {
	token, err := pageToken(cfg, log)
	if err != nil {
		return err
	}
	return s.SetPage(cfg.PageAddress(), token)
}
