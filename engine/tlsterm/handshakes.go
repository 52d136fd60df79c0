package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/credentials"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
	"sheaf/netstack/tlsproxy"
)

// warnInterval limits the warnings about failed handshakes, because a misconfigured client retries forever.
const warnInterval = 10 * time.Second

// maxErrorText limits an error in the status, in characters, because it can quote what a client sent.
const maxErrorText = 300

// handshakes counts and logs the clients' handshakes with one TLS server.
type handshakes struct {
	server string // server names the server in the log.
	stats  func() tlsproxy.ServerStats
	log    *slog.Logger

	warn   rate.Sometimes
	mu     sync.Mutex
	failed map[string]uint64 // failed counts handshakes by reason. It is guarded by mu.
	// lastFailure is the last failed handshake, and openedBefore counts the successful ones before it.
	// Both are guarded by mu.
	lastFailure  status.HandshakeFailure
	openedBefore uint64
}

// newHandshakes returns counters whose stats function the caller must set.
func newHandshakes(server string, log *slog.Logger) *handshakes {
	return &handshakes{
		server: server,
		log:    log,
		failed: make(map[string]uint64),
		warn:   rate.Sometimes{First: 1, Interval: warnInterval},
	}
}

// newFront starts a TLS server whose handshakes s counts. It sets cfg.Failed.
func (s *handshakes) newFront(cfg tlsproxy.ServerConfig) *tlsproxy.Server {
	cfg.Failed = s.countFailure
	front := tlsproxy.NewServer(cfg)
	s.stats = front.Stats
	return front
}

func (s *handshakes) countFailure(client netip.AddrPort, err error) {
	why := failure(err)
	if why == "" {
		return
	}
	isPortCheck := why == failedClosed && !errors.Is(err, tlsproxy.ErrHandshakeAbandoned)
	s.mu.Lock()
	s.failed[why]++
	if !isPortCheck {
		s.lastFailure = status.HandshakeFailure{
			At:     time.Now(),
			Client: client.Addr(),
			Reason: why,
			Error:  fmt.Sprintf("%.*s", maxErrorText, err),
		}
		s.openedBefore = s.stats().Opened
	}
	s.mu.Unlock()
	if !isPortCheck {
		s.warn.Do(func() {
			s.log.Warn("TLS handshake failed", "server", s.server, "client", client, "why", why, "err", err)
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
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, system.ECONNRESET), errors.Is(err, system.EPIPE):
		return failedClosed
	}
	for _, s := range failures {
		if strings.Contains(err.Error(), s.text) {
			return s.why
		}
	}
	return failedOther
}

// report adds the counters to out, and returns the result.
func (s *handshakes) report(out status.TLSServer) status.TLSServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Failed = maps.Clone(s.failed)
	out.Stats = s.stats()
	if out.Stats.Opened <= s.openedBefore || time.Since(s.lastFailure.At) < status.Recent {
		out.Failure = s.lastFailure
	}
	return out
}
