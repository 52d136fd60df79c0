package tlsterm

import (
	"crypto/tls"
	"errors"
	"time"

	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
)

// This file has the methods of deviceConn for a broker that asks for client certificates.
//
//  1. The hub's handshake pauses at the broker's CertificateRequest, and the device gets the same request.
//  2. The hub learns the device's certificate in one of two ways. If the hub terminates the device's TLS,
//     that handshake proves that the device has the key. If the site terminates it, the site reports the certificate,
//     and the hub accepts the report only if the key was proved earlier.
//  3. The hub's handshake continues with a copy of the certificate, or with no certificate if the device has presented
//     none.

// These errors end a connection whose device has presented a certificate.
var (
	errNoAuthority      = errors.New("the hub has no client CA")
	errNoProof          = errors.New("the hub has not seen its key proved through this site")
	errUnreadableAtSite = errors.New("the site cannot parse or check it")
	errNoReport         = errors.New("the site has not reported the device's certificate")
)

// A request is a broker's request for a client certificate. The zero value stands for none.
type request struct {
	isMade      bool
	authorities keyless.Authorities
}

// addTo returns a profile with this request added.
func (r request) addTo(profile keyless.Profile) keyless.Profile {
	profile.AsksForCertificate = r.isMade
	profile.Authorities = r.authorities.ID()
	return profile
}

// A presentation is what the hub knows of a device's certificate after the device's handshake.
type presentation struct {
	keyless.Report
	// chain is set if the hub has terminated the device's TLS. isResumed is set if the device has resumed a
	// session, and so has not used its key.
	chain     [][]byte
	isResumed bool
}

func presentationOf(state *tls.ConnectionState) *presentation {
	return &presentation{
		Report:    keyless.ReportOf(state.PeerCertificates),
		chain:     clientcert.DER(state.PeerCertificates),
		isResumed: state.DidResume,
	}
}

func (c *deviceConn) client() clientcert.Client {
	return clientcert.Client{Server: c.server, Address: c.device.Address}
}

// noteRequest is [tlsproxy.Interception.ServerAsked].
func (c *deviceConn) noteRequest(info *tls.CertificateRequestInfo) {
	c.request = request{isMade: true, authorities: keyless.AuthoritiesOf(info)}
}

// expectedRequest returns the certificate request that the broker has made, or is expected to make, for an offer.
// Before the broker's first answer, the hub expects a request only if it has a client CA.
func (c *deviceConn) expectedRequest(o *keyless.Offer) request {
	if c.certificate != nil {
		return c.request
	}
	if last, isKnown := c.profiles.lastRequest(o); isKnown {
		return last
	}
	return request{isMade: c.authority != nil}
}

// checkRequest returns why the hub, and not the site, must ask the device for its certificate.
// It returns nil if the site may ask.
func (c *deviceConn) checkRequest(q *keyless.Question) error {
	switch {
	case !c.expectedRequest(&q.Offer).isMade:
		return nil
	case c.needsProof():
		return errUnproved
	}
	return nil
}

// needsProof reports whether the hub has a client CA, and the device is likely to present a certificate whose key
// the hub has not yet seen proved.
func (c *deviceConn) needsProof() bool {
	return c.ca.current() != nil && !c.device.Proofs.Expects(c.client())
}

// triesWithoutCertificate reports whether the hub must find out if the broker requires a certificate before it answers
// the device. If the broker does, a hub without a client CA can serve no device, and each device would otherwise lose a
// connection attempt.
func (c *deviceConn) triesWithoutCertificate() bool {
	last, _ := c.profiles.lastRequest(&c.offer)
	return c.request.isMade && c.authority == nil && !last.isMade
}

// mayResume reports whether a device may resume a session with the hub. All sites share the hub's ticket keys, and
// a site knows the secrets of its own sessions, so a ticket does not prove that the device has the certificate's key.
func (c *deviceConn) mayResume(id clientcert.ID) bool {
	return id == clientcert.ID{} || c.device.Proofs.Find(id) != nil
}

// certificateForBroker is [tlsproxy.Interception.ClientCertificate]. It ends the connection unless the broker will see
// the same identity as it would directly.
func (c *deviceConn) certificateForBroker() (*tls.Certificate, error) {
	if c.presentation == nil {
		return nil, errNoReport
	}
	copied, err := c.copyPresented()
	switch {
	case err == nil:
		c.hasCopy = len(copied.Certificate) > 0
		// The broker may have stopped waiting.
		c.blamesCopy = c.hasCopy && time.Since(c.answeredAt) < maxHold
	case errors.Is(err, errNoProof):
		c.device.Proofs.Await(c.client(), c.presentation.Chain)
		c.watcher.Conclude(ways.Unserved)
		c.log.Debug("a device's next connection will prove its new certificate",
			"server", c.server, "client", c.device.Address)
	default:
		c.device.Proofs.Dismiss(c.presentation.Chain)
		c.rejectCertificate(err)
	}
	c.presentation = nil
	return copied, err
}

// copyPresented returns the copy of the device's certificate, which is empty if the device has presented none.
func (c *deviceConn) copyPresented() (*tls.Certificate, error) {
	p := c.presentation
	site := c.device.Proofs
	switch {
	case p.Report == keyless.Report{} && c.authority == nil:
		return new(tls.Certificate), nil
	case p.Report == keyless.Report{}:
		return new(tls.Certificate), site.Prove(c.client(), nil)
	case c.authority == nil:
		c.profiles.forgetAnswers() // The broker may have begun to require certificates.
		return nil, errNoAuthority
	case p.Report == keyless.Unreadable:
		return nil, errUnreadableAtSite
	}
	chain := p.chain
	if chain == nil || p.isResumed {
		chain = site.Find(p.Chain)
	}
	if chain == nil && p.Issuer != keyless.IssuerID(c.authority.Certificate().Subject) {
		return nil, clientcert.ErrOtherIssuer
	} else if chain == nil {
		return nil, errNoProof
	}
	copied, err := c.authority.Copy(chain)
	if err != nil {
		return nil, err
	}
	return copied, site.Prove(c.client(), chain)
}

// rejectCertificate records that the hub cannot copy the device's certificate, so that the device's
// next connections stay encrypted.
func (c *deviceConn) rejectCertificate(why error) {
	outcome := ways.Unfit
	if errors.Is(why, clientcert.ErrNotValid) { // A clock may be wrong, or a renewal near.
		outcome = ways.Refused
	}
	c.watcher.Conclude(outcome)
	c.warn.Do(func() {
		c.log.Warn("cannot copy a device's certificate, so its TLS stays encrypted",
			"server", c.server, "client", c.device.Address, "why", why)
	})
}
