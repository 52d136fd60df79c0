package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// warnInterval limits the warnings about failed handshakes, because a misconfigured client retries forever.
const warnInterval = 10 * time.Second

// maxErrorText limits an error in the status, in characters, because it can quote what a client sent.
const maxErrorText = 300

// server is one [[tls]] table with a certificate.
type server struct {
	addrs       []netip.AddrPort
	backend     string
	remote      netip.AddrPort // remote is the backend if that is behind a peer.
	credentials *credentials.Credentials
	front       *netstack.TLSFront
	log         *slog.Logger

	warn   rate.Sometimes
	mu     sync.Mutex
	failed map[string]uint64 // failed counts handshakes by reason. It is guarded by mu.
	// lastFailure came after openedBefore successful handshakes. Both are guarded by mu.
	lastFailure  status.HandshakeFailure
	openedBefore uint64
}

func openServer(t *config.TLS, remote netip.AddrPort, g Gateway) (s *server, err error) {
	s = &server{backend: t.To, remote: remote, log: g.Log, failed: make(map[string]uint64), warn: rate.Sometimes{First: 1, Interval: warnInterval}}
	if s.addrs, err = config.TLSServers(t); err != nil {
		return nil, err
	}
	cfg := config.TLSCredentials(t)
	cfg.Changed = s.logReload
	if !s.atSite() { // At the site, no record enters the tunnel, and no client is a peer's.
		cfg.KeyLog, cfg.Owner = g.KeyLog(), g.Owner
	}
	if s.credentials, err = credentials.Open(cfg); err != nil {
		return nil, err
	}
	current := s.credentials.Config
	if s.atSite() {
		anyIssuer := cfg.Optional && cfg.ClientCA == ""
		current = func() *tls.Config { return siteConfig(s.credentials.Config(), anyIssuer) }
	}
	s.front = netstack.NewTLSFront(netstack.TLSFrontConfig{Config: current, Proxy: t.Proxy, Failed: s.countFailure})
	return s, nil
}

// atSite reports whether the clients are at this end of the tunnel.
func (s *server) atSite() bool { return s.remote.IsValid() }

func (s *server) logReload(err error) {
	if err != nil {
		s.log.Error("cannot reload the TLS certificate files; the previous ones remain in use", "server", s.addrs[0], "err", err)
		return
	}
	s.log.Info("reloaded the TLS certificate files", "server", s.addrs[0], "certificate_until", s.credentials.Until())
}

func (s *server) countFailure(client netip.AddrPort, err error) {
	why := failure(err)
	if why == "" {
		return
	}
	isPortCheck := why == failedClosed && !errors.Is(err, netstack.ErrHandshakeAbandoned)
	s.mu.Lock()
	s.failed[why]++
	if !isPortCheck {
		s.lastFailure = status.HandshakeFailure{At: time.Now(), Client: client.Addr(), Reason: why, Error: fmt.Sprintf("%.*s", maxErrorText, err)}
		s.openedBefore = s.front.Stats().Opened
	}
	s.mu.Unlock()
	if !isPortCheck {
		s.warn.Do(func() {
			s.log.Warn("TLS handshake failed", "server", s.addrs[0], "client", client, "why", why, "err", err)
		})
	}
}

// These are two of the reasons that failure returns.
const (
	failedClosed = "closed" // The client disconnected, as health checks do.
	failedOther  = "other"
)

// failures lists the errors for which crypto/tls has no type or sentinel.
var failures = []struct{ text, why string }{
	{"didn't provide a certificate", "no certificate"},
	{"unsupported application protocols", "protocol"},
	{"offered only unsupported versions", "version"},
	{"no cipher suite supported by both", "suite"},
	// OpenSSL does not encrypt the alert with which it rejects a certificate in TLS 1.3.
	{"bad record MAC", "client refused"},
}

// failure maps a handshake error to a metric label. It returns "" if the gateway is shutting down.
func failure(err error) string {
	var remote *net.OpError
	switch {
	case errors.Is(err, context.Canceled):
		return ""
	case errors.Is(err, system.ETIMEDOUT):
		return "timeout"
	case errors.Is(err, errRejected):
		return "backend refused"
	case errors.Is(err, credentials.ErrRevoked):
		return "revoked"
	case errors.Is(err, credentials.ErrNoList):
		return "no revocation list"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "certificate"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "no TLS"
	case errors.As(err, &remote) && remote.Op == "remote error": // The client sent an alert.
		return "client refused"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, system.ECONNRESET), errors.Is(err, system.EPIPE):
		return failedClosed
	}
	for _, s := range failures {
		if strings.Contains(err.Error(), s.text) {
			return s.why
		}
	}
	return failedOther
}

func (s *server) status() status.TLSServer {
	out := status.TLSServer{
		Servers: addressStrings(s.addrs), To: s.backend, Until: s.credentials.Until(), Fault: s.credentials.Fault(),
		Failed: make(map[string]uint64), Stats: s.front.Stats(),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for why, n := range s.failed {
		out.Failed[why] = n
	}
	if out.Stats.Opened <= s.openedBefore || time.Since(s.lastFailure.At) < status.Recent {
		out.Failure = s.lastFailure
	}
	return out
}
