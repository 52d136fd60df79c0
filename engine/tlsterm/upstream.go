package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/credentials"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
	"sheaf/netstack/tlsproxy"
)

// clientFirstPorts are the ports of MQTT and AMQP, in which the client sends first.
var clientFirstPorts = []uint16{1883, 8883, 5672, 5671}

// clientFirstDelay is how long the hub waits for the handshake of a site's client on one of clientFirstPorts.
// It then assumes that the client is waiting for the server's greeting, and may open an extra connection to fetch
// that greeting. NATS clients give up after 2 s.
const clientFirstDelay = time.Second

// upstream is the server of an [[upstream]] table, or the unencrypted backend of a [[tls]] table.
type upstream struct {
	addrs  []netip.AddrPort
	relay  tlsproxy.Upstream
	client *credentials.Client // client is nil for an unencrypted backend.
	log    *slog.Logger
	warn   rate.Sometimes

	originOf func(client, server netip.AddrPort) Origin // originOf may be nil.
	// identities is empty unless the upstream gets the sites' identities.
	identities siteidentity.Store

	mu    sync.Mutex
	state status.Upstream
}

func newUpstream(addrs []netip.AddrPort, to string, client *credentials.Client, log *slog.Logger) *upstream {
	u := &upstream{addrs: addrs, client: client, log: log, warn: rate.Sometimes{First: 1, Interval: warnInterval}}
	u.state = status.Upstream{
		Servers: addressStrings(addrs),
		To:      to,
		TLS:     client != nil,
		Failed:  make(map[string]uint64),
	}
	u.relay = tlsproxy.Upstream{Address: to, Report: u.count}
	if client != nil {
		u.relay.TLS = u.tlsConfig
		u.relay.ForClient = u.forClient
	}
	return u
}

// forClient ties a new connection to the site that has opened it.
func (u *upstream) forClient(client, server netip.AddrPort) *tlsproxy.Upstream {
	if u.originOf == nil {
		return &u.relay
	}
	relay := u.relay
	origin := u.originOf(client, server)
	relay.AwaitTLS = origin.AwaitTLS
	if origin.AwaitTLS != nil && slices.Contains(clientFirstPorts, server.Port()) {
		relay.GreetingDelay = clientFirstDelay
	}
	if u.identities != "" && origin.Site != nil {
		c := &siteClient{upstream: u, address: client, origin: origin}
		relay.TLS = c.tlsConfig
		relay.Check = c.check
		relay.Identity = c.identity
		relay.Report = c.report
	}
	return &relay
}

// tlsConfig returns the settings for one connection. They have no session cache, because a resumed
// session would carry the identity of the site that created it.
func (u *upstream) tlsConfig(device tlsproxy.UpstreamClient) (*tls.Config, error) {
	cfg, err := u.client.ConfigFor(credentials.Device{Name: device.Identity, Certificate: device.Certificate})
	if err != nil {
		return nil, err
	}
	if len(cfg.NextProtos) == 0 && device.Protocol != "" {
		cfg.NextProtos = []string{device.Protocol}
	}
	return cfg, nil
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
	u.state.LastError = err.Error()
	u.state.Commands = advice.ToStatus[status.Command](advice.Of(err).Commands)
	u.state.LastFailure = time.Now()
}

// failedRejected means that the server has sent an alert.
const failedRejected = "rejected"

// upstreamFailure maps an error to a metric label.
func upstreamFailure(err error) string {
	op, _ := errors.AsType[*net.OpError](err)
	network, _ := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, credentials.ErrIdentity):
		return "no identity"
	case errors.Is(err, errNotForBroker):
		return "other name"
	case errors.Is(err, tlsproxy.ErrUpstreamLimit):
		return "limit"
	case errors.Is(err, tlsproxy.ErrUpstreamExpectsTLS):
		return "expects TLS"
	case errors.Is(err, tlsproxy.ErrUpstreamClosed):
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
	case op != nil && op.Op == "remote error":
		return failedRejected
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
