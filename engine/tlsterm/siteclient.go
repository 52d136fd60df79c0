package tlsterm

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"sheaf/engine/credentials"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/host/localnet"
	"sheaf/netstack/tlsproxy"
)

// errProbe ends a connection with which a gateway has tested the path. A probe has no certificate that could select an
// identity, so this error does not count as a failure.
var errProbe = errors.New("a probe has no identity")

var errMoved = errors.New("the address has moved to another site since the client connected")

// A siteClient is one connection to an upstream that may use an identity of the site that opened it.
//
// The connection may use the identity only while that site owns the client's address. The address's next owner receives
// the connection's packets, and could otherwise continue the connection.
type siteClient struct {
	upstream *upstream
	address  netip.AddrPort
	origin   Origin
	// choice is nil until the broker has asked for a certificate. If the hub must fetch the server's greeting,
	// the broker can ask before the client's own handshake.
	choice atomic.Pointer[siteidentity.Choice]
	// presented is the device's own certificate, with which the choice was made.
	presented  atomic.Pointer[[sha256.Size]byte]
	mayBeProbe atomic.Bool
}

// tlsConfig offers the site's identities. The choice waits until the broker asks for a certificate, so it
// cannot fail at a broker that wants only a password.
func (c *siteClient) tlsConfig(device tlsproxy.UpstreamClient) (*tls.Config, error) {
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
	choice, err := c.upstream.identities.Select(c.origin.Site, c.address.Addr().Unmap(), presented)
	c.mayBeProbe.Store(presented == siteidentity.Fingerprint{} && localnet.IsOwnPort(c.address.Port()))
	switch {
	case err != nil && c.mayBeProbe.Load():
		return nil, errProbe
	case err != nil:
		return nil, c.noIdentity(err)
	case !choice.IsExpected && c.origin.HasMoved(): // A moved address is also missing from the allowed ones.
		return nil, c.noIdentity(errMoved)
	}
	c.presented.Store((*[sha256.Size]byte)(&presented))
	c.choice.Store(&choice)
	c.origin.NoCertificate(choice.Cause())
	return cmp.Or(choice.Certificate, new(tls.Certificate)), nil
}

// report implements [tlsproxy.Upstream.Report]. A broker with optional certificates completes the handshake without
// one, and rejects the client later. Its error does not mention the missing identity, so report adds that cause.
func (c *siteClient) report(err error) {
	choice := c.choice.Load()
	isTurnedAway := err != nil && slices.Contains([]string{failedClosed, failedRejected}, upstreamFailure(err))
	switch {
	case !isTurnedAway, choice == nil, choice.Certificate != nil:
	case choice.IsExpected:
		err = fmt.Errorf("%w; it had asked for a certificate, but %s", err, choice.Reason)
	case c.mayBeProbe.Load():
		err = errProbe
	default:
		err = c.noIdentity(fmt.Errorf("%w: %w", choice.Cause(), err))
	}
	c.upstream.count(err)
}

// check implements [tlsproxy.Upstream.Check].
func (c *siteClient) check() error {
	choice := c.choice.Load()
	if choice != nil && choice.Certificate != nil && c.origin.HasMoved() {
		return c.noIdentity(errMoved)
	}
	return nil
}

func (c *siteClient) noIdentity(cause error) error {
	return fmt.Errorf("%w %v: %w", credentials.ErrIdentity, c.address.Addr(), cause)
}
