package tlsterm

import (
	"crypto/tls"
	"errors"
	"time"

	"sheaf/engine/internal/adoption/keyless"
	"sheaf/engine/internal/adoption/proofs"
	"sheaf/engine/internal/adoption/ways"
	"sheaf/internal/base/clientcert"
)

// This file has the part of a visit that serves a broker which asks for client certificates.
//
//  1. The hub's handshake pauses at the broker's request, and the device gets the same request.
//  2. The hub learns the device's certificate from its own handshake with the device, which is the proof of its key, or
//     from the site's report, which counts only for a certificate that has a proof.
//  3. The hub's handshake goes on with a copy of that certificate, or with none if the device has presented none.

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

// addTo returns a manner that has the request too.
func (r request) addTo(m keyless.Manner) keyless.Manner {
	m.AsksForCertificate, m.Authorities = r.isMade, r.authorities.ID()
	return m
}

// A presentation is what the hub knows of a device's certificate after the device's handshake.
type presentation struct {
	keyless.Report
	// chain is set if the hub has ended that handshake, and isResumed if the device has not used its key in it.
	chain     [][]byte
	isResumed bool
}

func presentationOf(state *tls.ConnectionState) *presentation {
	return &presentation{Report: keyless.ReportOf(state.PeerCertificates), chain: clientcert.DER(state.PeerCertificates), isResumed: state.DidResume}
}

func (v *visit) client() proofs.Client {
	return proofs.Client{Server: v.server, Address: v.device.Address}
}

// noteRequest is [netstack.Interception.ServerAsked].
func (v *visit) noteRequest(info *tls.CertificateRequestInfo) {
	v.request = request{isMade: true, authorities: keyless.AuthoritiesOf(info)}
}

// expectedRequest returns the broker's request for an offer. A hub that has a client CA expects one at first.
func (v *visit) expectedRequest(o *keyless.Offer) request {
	if v.certificate != nil {
		return v.request
	}
	if last, isKnown := v.habits.lastRequest(o); isKnown {
		return last
	}
	return request{isMade: v.authority != nil}
}

// checkRequest returns why the hub must itself ask the device for its certificate, or nil.
func (v *visit) checkRequest(q *keyless.Question) error {
	switch {
	case !v.expectedRequest(&q.Offer).isMade:
		return nil
	case q.Manner == nil:
		return errSiteCannotAsk
	case v.needsProof():
		return errUnproved
	}
	return nil
}

// needsProof reports whether the device may present a certificate that the hub would copy if it had a proof.
func (v *visit) needsProof() bool {
	return v.ca.current() != nil && !v.device.Proofs.Expects(v.client())
}

// triesWithoutCertificate reports whether the hub must find out if the broker requires a certificate, before it answers
// the device. Without a client CA, it could then serve no device, and each would lose an attempt to show that.
func (v *visit) triesWithoutCertificate() bool {
	last, _ := v.habits.lastRequest(&v.offer)
	return v.request.isMade && v.authority == nil && !last.isMade
}

// mayResume reports whether a device may resume a session with the hub. All sites share the keys of the tickets, and a
// site knows the secrets of its own sessions, so a ticket is no proof.
func (v *visit) mayResume(id clientcert.ID) bool {
	return id == clientcert.ID{} || v.device.Proofs.Find(id) != nil
}

// certificateForBroker is [netstack.Interception.ClientCertificate]. It ends the connection unless the broker will see
// the same identity as it would directly.
func (v *visit) certificateForBroker() (*tls.Certificate, error) {
	if v.presentation == nil {
		return nil, errNoReport
	}
	copied, err := v.copyPresented()
	switch {
	case err == nil:
		v.blamesCopy = len(copied.Certificate) > 0 && time.Since(v.metAt) < maxHold // The broker may have stopped waiting.
	case errors.Is(err, errNoProof):
		v.device.Proofs.Await(v.client(), v.presentation.Chain)
		v.watcher.Conclude(ways.Unserved)
		v.log.Debug("a device's next connection will prove its new certificate", "server", v.server, "client", v.device.Address)
	default:
		v.device.Proofs.Dismiss(v.presentation.Chain)
		v.rejectCertificate(err)
	}
	v.presentation = nil
	return copied, err
}

// copyPresented returns the copy of the device's certificate, which is empty if the device has presented none.
func (v *visit) copyPresented() (*tls.Certificate, error) {
	p, site := v.presentation, v.device.Proofs
	switch {
	case p.Report == keyless.Report{} && v.authority == nil:
		return new(tls.Certificate), nil
	case p.Report == keyless.Report{}:
		return new(tls.Certificate), site.Prove(v.client(), nil)
	case v.authority == nil:
		v.habits.forgetAnswers() // The broker may have begun to require certificates.
		return nil, errNoAuthority
	case p.Report == keyless.Unreadable:
		return nil, errUnreadableAtSite
	}
	chain := p.chain
	if chain == nil || p.isResumed {
		chain = site.Find(p.Chain)
	}
	if chain == nil && p.Issuer != keyless.IssuerID(v.authority.Certificate().Subject) {
		return nil, clientcert.ErrOtherIssuer
	} else if chain == nil {
		return nil, errNoProof
	}
	copied, err := v.authority.Copy(chain)
	if err != nil {
		return nil, err
	}
	return copied, site.Prove(v.client(), chain)
}

// rejectCertificate makes the device's next connections stay encrypted.
func (v *visit) rejectCertificate(why error) {
	outcome := ways.Unfit
	if errors.Is(why, clientcert.ErrNotValid) { // A clock may be wrong, or a renewal near.
		outcome = ways.Refused
	}
	v.watcher.Conclude(outcome)
	v.warn.Do(func() {
		v.log.Warn("cannot copy a device's certificate, so its TLS stays encrypted", "server", v.server, "client", v.device.Address, "why", why)
	})
}
