package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/internal/probe"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
	"sheaf/internal/store/siteidentity"
	"sheaf/netstack"
)

// upstream is the server of an [[upstream]] table, or the unencrypted backend of a [[tls]] table.
type upstream struct {
	addrs  []netip.AddrPort
	relay  netstack.Upstream
	client *credentials.Client // client is nil for an unencrypted backend.
	log    *slog.Logger
	warn   rate.Sometimes

	// siteOf is nil unless the upstream gets the sites' identities.
	siteOf     func(client netip.Addr) *config.Peer
	identities siteidentity.Store

	mu    sync.Mutex
	state status.Upstream
}

func newUpstream(addrs []netip.AddrPort, to string, client *credentials.Client, log *slog.Logger) *upstream {
	u := &upstream{addrs: addrs, client: client, log: log, warn: rate.Sometimes{First: 1, Interval: warnInterval}}
	u.state = status.Upstream{Servers: addressStrings(addrs), To: to, TLS: client != nil, Failed: make(map[string]uint64)}
	u.relay = netstack.Upstream{Address: to, Report: u.count}
	if client != nil {
		u.relay.TLS = u.tlsConfig
	}
	return u
}

// tlsConfig returns the settings for one connection. They have no session cache, because a resumed
// session would carry the identity of the site that created it.
func (u *upstream) tlsConfig(device netstack.UpstreamClient) (*tls.Config, error) {
	cfg, err := u.client.ConfigFor(credentials.Device{Name: device.Identity, Certificate: device.Certificate})
	if err != nil {
		return nil, err
	}
	if len(cfg.NextProtos) == 0 && device.Protocol != "" {
		cfg.NextProtos = []string{device.Protocol}
	}
	u.offerIdentity(cfg, device.Address, device.Fingerprint)
	return cfg, nil
}

// errProbe ends the connection with which a gateway has tested the path. It has no certificate to select
// one of several identities, which is no failure.
var errProbe = errors.New("a probe has no identity")

// offerIdentity lets a connection use an identity of the client's site. The choice waits until the
// broker asks for a certificate, so it cannot fail at a broker that wants only a password.
func (u *upstream) offerIdentity(cfg *tls.Config, client netip.AddrPort, presented siteidentity.Fingerprint) {
	if u.siteOf == nil {
		return
	}
	site := u.siteOf(client.Addr())
	if site == nil {
		return
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		switch pair, err := u.identities.Select(site, presented); {
		case err != nil && presented == siteidentity.Fingerprint{} && probe.IsOwnPort(client.Port()):
			return nil, errProbe
		case err != nil:
			return nil, fmt.Errorf("%w %v: %w", credentials.ErrIdentity, client.Addr(), err)
		case pair != nil:
			return pair, nil
		}
		return new(tls.Certificate), nil // The broker may accept a password or a token instead.
	}
}

// count records the outcome of one connection.
func (u *upstream) count(err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, errProbe) { // The context ends when the gateway shuts down.
		return
	}
	if err != nil {
		u.warn.Do(func() {
			u.log.Warn("upstream connection failed", "server", u.addrs[0], "to", u.relay.Address, "err", err)
		})
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.state.Failing = err != nil
	if err == nil {
		u.state.Answered++
		return
	}
	u.state.Failed[upstreamFailure(err)]++
	u.state.LastError, u.state.LastFailure = err.Error(), time.Now()
}

// upstreamFailure maps an error to a metric label.
func upstreamFailure(err error) string {
	op, _ := errors.AsType[*net.OpError](err)
	network, _ := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, credentials.ErrIdentity):
		return "no identity"
	case errors.Is(err, netstack.ErrUpstreamLimit):
		return "limit"
	case errors.Is(err, netstack.ErrUpstreamExpectsTLS):
		return "expects TLS"
	case errors.Is(err, netstack.ErrUpstreamClosed):
		return failedClosed
	case errors.As(err, new(*net.DNSError)):
		return "DNS"
	case errors.Is(err, system.ECONNREFUSED):
		return "refused"
	case network != nil && network.Timeout():
		return "timeout"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "certificate"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "no TLS"
	case op != nil && op.Op == "remote error": // The server sent an alert.
		return "rejected"
	case op != nil && op.Op == "dial":
		return "unreachable"
	}
	return failedOther
}

func (u *upstream) status() status.Upstream {
	u.mu.Lock()
	out := u.state
	out.Failed = maps.Clone(out.Failed)
	u.mu.Unlock()
	out.Failing = out.Failing || time.Since(out.LastFailure) < status.Recent
	if u.client != nil {
		var err error
		if out.Until, err = u.client.Check(); err != nil {
			out.Fault = err.Error()
		}
	}
	return out
}
