package tlsterm

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"net"

	"sheaf/engine/internal/keyless"
	"sheaf/internal/base/tlshello"
	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
)

// These say why a connection stays encrypted.
var (
	errAsksForCertificate = errors.New("the broker asks for client certificates")
	errOtherName          = errors.New("the device asks for another server name")
	errNoCommonSuite      = errors.New("the device shares no TLS version, cipher suite or signature scheme with the hub")
)

// These say why its TLS ends at the hub.
var (
	errPacketMode      = errors.New("the connection uses packet mode")
	errOlderSite       = errors.New("the site runs a release before 0.6.0")
	errNotAsked        = errors.New("the site has no memory for it, or cannot answer the device at once")
	errSignatureLimit  = errors.New("the site has reached its limit of signatures")
	errBrokerHandshake = errors.New("the hub's first handshake with the broker has failed")
	errLongChain       = errors.New("the broker's chain is too long to send to a site")
)

var errSiteHandshake = errors.New("the device's handshake with its site has failed")

// A visit is one device's connection to a [StandIn]. The goroutine that relays the connection owns it.
type visit struct {
	*StandIn
	device *Device
	// generation is that of the StandIn when the connection began.
	generation int
	// whyAtHub is why the site has not ended the TLS.
	whyAtHub error

	// These describe the hub's own handshake with the broker. certificate is nil before that has succeeded.
	certificate *tls.Certificate
	protocol    string
	isApproved  bool
}

// Prepare makes an interception decrypt a device's connection if it can, at the device's site or else at the hub.
func (s *StandIn) Prepare(i *netstack.Interception, d *Device) {
	v := &visit{StandIn: s, device: d, generation: s.currentGeneration()}
	if d.Asker != nil && d.Asker.CanAsk() {
		i.Delegate, i.Ended = v.answerSite, v.end
	}
	if err := s.obstacle(d); err != nil {
		i.Passed = func(error) { s.outcomes.stayedEncrypted(d, err) }
		return
	}
	i.Front, i.ToServer, i.ToClient = s.front, v.toServer, s.imitate
	i.ServerFailed, i.ClientDone = v.serverFailed, v.clientDone
	i.Passed = func(why error) { s.outcomes.stayedEncrypted(d, why) }
}

// toServer returns the settings with which the hub repeats a device's request to the broker, or nil if it cannot
// answer that device itself.
func (v *visit) toServer(hello *tls.ClientHelloInfo) *tls.Config {
	offer := keyless.OfferOf(hello)
	err := v.checkOffer(&offer)
	if err == nil && !tlshello.CanAnswer(*hello, v.presented()) {
		err = errNoCommonSuite
	}
	if err != nil {
		v.outcomes.stayedEncrypted(v.device, err)
		return nil
	}
	return v.brokerConfig(&offer)
}

// checkOffer returns why a connection must stay encrypted, or nil.
func (v *visit) checkOffer(o *keyless.Offer) error {
	if err := v.obstacle(v.device); err != nil {
		return err
	}
	if !v.servesName(o.ServerName) {
		return errOtherName
	}
	return nil
}

func (v *visit) brokerConfig(o *keyless.Offer) *tls.Config {
	cfg := &tls.Config{
		ServerName: o.ServerName, NextProtos: o.Protocols, DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, errAsksForCertificate },
		VerifyConnection:     v.verifyBroker,
	}
	if o.HasTLS13 { // A broker that insists on it must still refuse other clients.
		cfg.MaxVersion = tls.VersionTLS13
	}
	return cfg
}

// verifyBroker accepts a broker for whose certificate the hub has the key.
func (v *visit) verifyBroker(state tls.ConnectionState) error {
	_, err := v.keyFor(&state)
	return err
}

func (v *visit) serverFailed(err error) {
	if errors.Is(err, net.ErrClosed) { // The gateway has reset the connection.
		return
	}
	v.warn.Do(func() { v.log.Warn("TLS handshake with an adopted server failed", "server", v.server, "err", err) })
	for _, lasting := range []error{errAsksForCertificate, errOtherCertificate} {
		if errors.Is(err, lasting) {
			v.exemptSite(v.device.Site, lasting)
			return
		}
	}
	v.count(err)
}

func (v *visit) clientDone(err error) {
	v.count(err)
	if err == nil {
		v.outcomes.endedAtHub(v.device, v.explainTermination())
	}
}

// count records the result of an attempt to decrypt the connection.
func (v *visit) count(err error) { v.device.Site.exempt.count(v.device.Address, v.generation, err) }

// explainTermination returns why the TLS has ended at the hub and not at the site.
func (v *visit) explainTermination() error {
	switch d := v.device; {
	case d.Asker == nil:
		return errPacketMode
	case !d.Asker.CanAsk():
		return errOlderSite
	default:
		return cmp.Or(v.whyAtHub, d.CheckSigning(v.presented().Leaf), errNotAsked)
	}
}

// answerSite is [netstack.Interception.Delegate]. It approves at most one handshake, and so signs at most once.
func (v *visit) answerSite(ctx context.Context, secure func(*tls.Config) (tls.ConnectionState, error)) (isDecrypted bool, err error) {
	isOpen := true
	for {
		text, err := v.device.Asker.NextQuestion(ctx)
		if text == nil {
			return false, err
		}
		answer := &keyless.Answer{Verdict: keyless.Declined}
		if isOpen {
			answer, v.whyAtHub = v.judge(text, secure)
		}
		reply, err := keyless.AppendAnswer(nil, answer)
		if err != nil || len(reply) > stream.MaxAnswer {
			answer, reply, v.whyAtHub = &keyless.Answer{Verdict: keyless.Refused}, nil, errLongChain
		}
		v.device.Asker.Answer(reply)
		if answer.Verdict == keyless.Approved {
			v.isApproved = true
			v.outcomes.endedAtSite(v.device)
			return true, nil
		}
		isOpen = answer.Verdict == keyless.Corrected
	}
}

// judge answers a question, and says why if it declines or refuses. It calls secure only for a question that it would
// otherwise approve, and at most once for the connection.
func (v *visit) judge(text []byte, secure func(*tls.Config) (tls.ConnectionState, error)) (*keyless.Answer, error) {
	declined := &keyless.Answer{Verdict: keyless.Declined}
	q, err := keyless.ParseQuestion(text)
	if err == nil {
		err = v.checkOffer(&q.Offer)
	}
	if err != nil {
		return declined, err
	}
	certificate := cmp.Or(v.certificate, v.presented())
	if err := v.device.CheckSigning(certificate.Leaf); err != nil {
		return &keyless.Answer{Verdict: keyless.Refused}, err
	}
	if correction := v.correct(q, certificate); correction != nil {
		return correction, nil
	}
	if err := v.admitSignature(q, certificate); err != nil {
		return declined, err
	}
	if v.certificate == nil {
		if err := v.meetBroker(&q.Offer, secure); err != nil {
			return declined, err
		}
		if correction := v.correct(q, v.certificate); correction != nil {
			return correction, nil
		}
	}
	approval := &keyless.Answer{Verdict: keyless.Approved}
	if q.ToSign.IsZero() {
		return approval, nil
	}
	if approval.Signature, err = q.ToSign.Sign(v.certificate.PrivateKey.(crypto.Signer)); err != nil {
		return declined, err
	}
	return approval, nil
}

// correct returns a correction if a question expects another chain, or another protocol than the broker has chosen.
func (v *visit) correct(q *keyless.Question, certificate *tls.Certificate) *keyless.Answer {
	correction := &keyless.Answer{Verdict: keyless.Corrected, Protocol: q.Protocol}
	if v.certificate != nil {
		correction.Protocol = v.protocol
	}
	if q.Chain != keyless.IDOf(certificate.Certificate) {
		correction.Chain = certificate.Certificate
	}
	if correction.Chain == nil && correction.Protocol == q.Protocol {
		return nil
	}
	return correction
}

// admitSignature returns why a question's message must not be signed, or nil.
func (v *visit) admitSignature(q *keyless.Question, certificate *tls.Certificate) error {
	if q.ToSign.IsZero() {
		return nil
	}
	if err := q.ToSign.Check(certificate.Leaf.PublicKey); err != nil {
		return err
	}
	if !v.device.Site.takeSignature() {
		return errSignatureLimit
	}
	return nil
}

// meetBroker performs the hub's own handshake.
func (v *visit) meetBroker(o *keyless.Offer, secure func(*tls.Config) (tls.ConnectionState, error)) error {
	state, err := secure(v.brokerConfig(o))
	var own *tls.Config
	if err == nil {
		own, err = v.imitate(&state)
	}
	if err != nil {
		v.serverFailed(err)
		return errBrokerHandshake
	}
	v.certificate, v.protocol = &own.Certificates[0], state.NegotiatedProtocol
	return nil
}

// end is called when the connection has ended. A site resets the stream if the device's handshake has failed.
func (v *visit) end() {
	switch {
	case !v.isApproved:
	case v.device.Asker.IsAbandoned():
		v.count(errSiteHandshake)
	default:
		v.count(nil)
	}
}
