package tlsterm

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"sheaf/engine/credentials"
	"sheaf/engine/internal/probe"
	"sheaf/internal/store/siteidentity"
	"sheaf/netstack"
)

// errProbe ends the connection with which a gateway has tested the path. It has no certificate to select
// one of several identities, which is no failure.
var errProbe = errors.New("a probe has no identity")

var errMoved = errors.New("the address has moved to another site since the client connected")

// A siteClient is one connection to an upstream that may use an identity of the site that opened it.
//
// It can do so only while that site owns the client's address. The next owner receives the connection's
// packets, and could otherwise continue it.
type siteClient struct {
	upstream    *upstream
	address     netip.AddrPort
	origin      Origin
	hasIdentity atomic.Bool // hasIdentity is set once an identity has been presented to the broker.
}

// tlsConfig offers the site's identities. The choice waits until the broker asks for a certificate, so it
// cannot fail at a broker that wants only a password.
func (c *siteClient) tlsConfig(device netstack.UpstreamClient) (*tls.Config, error) {
	cfg, err := c.upstream.tlsConfig(device)
	if err != nil {
		return nil, err
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return c.selectIdentity(device.Fingerprint)
	}
	return cfg, nil
}

func (c *siteClient) selectIdentity(presented siteidentity.Fingerprint) (*tls.Certificate, error) {
	switch pair, err := c.upstream.identities.Select(c.origin.Site, presented); {
	case err != nil && presented == siteidentity.Fingerprint{} && probe.IsOwnPort(c.address.Port()):
		return nil, errProbe
	case err != nil:
		return nil, c.noIdentity(err)
	case pair == nil:
		return new(tls.Certificate), nil // The broker may accept a password or a token instead.
	case c.origin.HasMoved():
		return nil, c.noIdentity(errMoved)
	default:
		c.hasIdentity.Store(true)
		return pair, nil
	}
}

// check implements [netstack.Upstream.Check].
func (c *siteClient) check() error {
	if c.hasIdentity.Load() && c.origin.HasMoved() {
		return c.noIdentity(errMoved)
	}
	return nil
}

func (c *siteClient) noIdentity(cause error) error {
	return fmt.Errorf("%w %v: %w", credentials.ErrIdentity, c.address.Addr(), cause)
}
