// Package admin serves a gateway's three HTTP interfaces: the control socket, the status page and
// the Prometheus metrics. The control socket's client is in package control.
//
// Every response is built from a status snapshot on request, so an idle interface costs the data
// path nothing. The slim build has only the control socket.
package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
)

// requestTimeout limits how long reading a request or writing its response may take.
const requestTimeout = 10 * time.Second

// Reporter is the read-only view of a gateway, which is all that the page and the metrics get.
type Reporter interface {
	// Overview returns a snapshot without peers, and Peers returns the selected ones by name.
	Overview() status.Gateway
	Peers(status.Selection) ([]status.Peer, error)
	// FindBypass updates the verdicts on connections beside the tunnel. The metrics have none, and do not call it.
	FindBypass()
	// PeerSummaries returns a row for each peer, in any order.
	PeerSummaries() []status.PeerSummary
	// PeerSum returns the counters of all present and former peers.
	PeerSum() status.Peer
	// History returns samples of the traffic totals, oldest first.
	History() []status.Sample
	// Ready returns nil if traffic may be sent to the gateway. Anyone can read the error.
	Ready() error
}

// Config says where to listen. An empty address disables that interface.
type Config struct {
	Control string // Control is the path of a Unix socket.
	Metrics string
	Page    string
	// File is the path of the gateway's configuration file, if it has one.
	File string
	// PageToken is the bearer token that the page requires. If it is empty, the page admits nobody.
	PageToken string
	// SummaryMetrics sums most series over all peers.
	SummaryMetrics bool
	// Network has the sockets of the page and the metrics.
	Network localnet.Network
}

// Server owns the listening sockets.
type Server struct {
	// CommandLine completes the commands that the page suggests. It may be set until Serve is called.
	CommandLine CommandLine

	control, metrics net.Listener
	page             pageServer
	cfg              Config
}

// Listen opens all configured sockets, or none. Requests wait until [Server.Serve] is called.
func Listen(cfg Config) (*Server, error) {
	s := &Server{cfg: cfg, page: pageServer{network: cfg.Network}}
	var err error
	if cfg.Control != "" {
		s.control, err = listenControl(cfg.Control)
	}
	if err == nil && cfg.Metrics != "" {
		s.metrics, err = listenTCP(cfg.Network, "metrics", cfg.Metrics)
	}
	if err == nil {
		err = s.SetPage(cfg.Page, cfg.PageToken)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// SetPage changes the page's address and token, which are as in [Config]. If the address
// cannot be used, neither changes.
func (s *Server) SetPage(address, token string) error { return s.page.configure(address, token) }

// listenTCP listens on the address of a configuration key.
func listenTCP(network localnet.Network, key, address string) (net.Listener, error) {
	if slim {
		return nil, fmt.Errorf(
			"%s = %q: the slim build does not include this feature; remove the key, or install the full build",
			key, address)
	}
	l, err := network.ListenTCP(address)
	if err != nil {
		return nil, fmt.Errorf("%s = %q: %w; set it to a free port on an address of this host", key, address, err)
	}
	return l, nil
}

// Serve answers requests until ctx ends, and then closes all sockets and connections.
func (s *Server) Serve(ctx context.Context, g Controller) {
	var running sync.WaitGroup
	defer running.Wait()
	serve := func(l net.Listener, server *http.Server) {
		server.ReadHeaderTimeout = requestTimeout
		running.Go(func() { _ = server.Serve(l) })
		running.Go(func() { <-ctx.Done(); _ = server.Close() })
	}
	if s.control != nil {
		serve(s.control, &http.Server{Handler: controlHandler(g, s.cfg.File)})
	}
	if slim {
		return // This lets the linker drop the page.
	}
	if s.metrics != nil {
		serve(s.metrics, &http.Server{Handler: withProbes(g, "GET /metrics", metricsHandler(g, s.cfg.SummaryMetrics))})
	}
	s.page.start(g, s.CommandLine)
	<-ctx.Done()
	s.page.close()
}

// Close closes the sockets. It may be called after Serve has done so.
func (s *Server) Close() (all error) {
	s.page.close()
	for _, l := range []net.Listener{s.control, s.metrics} {
		if l == nil {
			continue
		}
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			all = errors.Join(all, err)
		}
	}
	return all
}

// withProbes serves h at pattern, together with the unauthenticated /healthz and /readyz.
func withProbes(g Reporter, pattern string, h http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(pattern, h)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := g.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}
