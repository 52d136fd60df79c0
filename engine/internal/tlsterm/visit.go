package tlsterm

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"sheaf/engine/internal/keyless"
	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
)

// These say why a connection stays encrypted.
var (
	errAsksForCertificate = errors.New("the broker asks for client certificates")
	errOtherName          = errors.New("the device asks for another server name")
	errStaples            = errors.New("the broker staples an OCSP answer, which the device asks for")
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

const (
	// maxHold is how long the hub's last flight waits for the end of the device's handshake at its site. It ends before
	// the time for the relay's set-up does, so that a gap in the link leaves the decision to the broker.
	maxHold = 20 * time.Second
	// A broker that has sent no ticket within ticketTime of the handshake sends none.
	ticketTime = maxHold + 10*time.Second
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

	// hello is nil unless the hub answers the device itself.
	hello *tls.ClientHelloInfo
	// offer is what the hub has last asked of the broker, and failure why that handshake was of no use.
	offer   keyless.Offer
	failure error

	// These describe the broker's answer. certificate is nil before the hub has accepted one.
	certificate *tls.Certificate
	protocol    string
	version     uint16
	manner      keyless.Manner
	metAt       time.Time
	// hasTicket is set by the goroutine that reads from the broker.
	hasTicket atomic.Bool

	// isApproved is set once the site may answer the device, and isReported if it then reports the handshake's end.
	isApproved, isReported bool
}

// Prepare makes an interception decrypt a device's connection if it can, at the device's site or else at the hub.
func (s *StandIn) Prepare(i *netstack.Interception, d *Device) {
	v := &visit{StandIn: s, device: d, generation: s.currentGeneration()}
	if d.Asker != nil && d.Asker.CanAsk() {
		i.Delegate = v.answerSite
	}
	i.Ended = v.end
	if err := s.obstacle(d); err != nil {
		i.Passed = func(error) { s.outcomes.stayedEncrypted(d, err) }
		return
	}
	i.Front, i.ToServer, i.ToClient = s.front, v.toServer, v.toClient
	i.ServerFailed, i.ClientDone = v.serverFailed, v.clientDone
	i.Passed = func(why error) { s.outcomes.stayedEncrypted(d, cmp.Or(v.failure, why)) }
}

// toServer returns the settings with which the hub repeats a device's request to the broker, or nil if it cannot
// answer that device itself.
func (v *visit) toServer(hello *tls.ClientHelloInfo) *tls.Config {
	offer := keyless.OfferOf(hello)
	err := v.checkOffer(&offer)
	if err == nil && !v.habits.manner(&offer).CanAnswer(hello, v.presented()) {
		err = errNoCommonSuite
	}
	if err != nil {
		v.outcomes.stayedEncrypted(v.device, err)
		return nil
	}
	v.hello = hello
	return v.brokerConfig(&offer)
}

// toClient returns the settings with which the hub answers the device as the broker has answered the hub.
func (v *visit) toClient(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := v.learn(state)
	if err != nil {
		return nil, err
	}
	if !v.manner.CanAnswer(v.hello, v.certificate) {
		return nil, errNoCommonSuite
	}
	own := shared.Clone()
	v.manner.Apply(own, v.hello)
	return own, nil
}

// learn records the broker's answer to the hub, and returns the settings that present the same certificates.
func (v *visit) learn(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := v.imitate(state)
	if err != nil {
		return nil, err
	}
	v.certificate, v.protocol, v.version = &shared.Certificates[0], state.NegotiatedProtocol, state.Version
	v.manner, v.metAt = v.habits.noteVersion(&v.offer, state.Version), time.Now()
	return shared, nil
}

// checkOffer returns why a connection must stay encrypted, or nil.
func (v *visit) checkOffer(o *keyless.Offer) error {
	if err := v.obstacle(v.device); err != nil {
		return err
	}
	if !v.servesName(o.ServerName) {
		return errOtherName
	}
	return v.habits.obstacleFor(o)
}

func (v *visit) brokerConfig(o *keyless.Offer) *tls.Config {
	v.offer, v.certificate, v.failure = *o, nil, nil
	cfg := &tls.Config{
		ServerName: o.ServerName, NextProtos: o.Protocols, DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, errAsksForCertificate },
		VerifyConnection:     v.verifyBroker, ClientSessionCache: ticketWatch(v.noteTicket),
	}
	if o.HasTLS13 { // A broker that insists on it must still refuse other clients.
		cfg.MaxVersion = tls.VersionTLS13
	}
	return cfg
}

// verifyBroker accepts a broker that the hub can stand in for.
func (v *visit) verifyBroker(state tls.ConnectionState) error {
	if v.offer.WantsStaple && len(state.OCSPResponse) > 0 {
		return errStaples
	}
	_, err := v.keyFor(&state)
	return err
}

// noteTicket is called for each session ticket of the broker, which follows the hub's last flight.
func (v *visit) noteTicket() {
	v.hasTicket.Store(true)
	v.habits.noteTickets(v.version, true)
}

// serverFailed records why the hub's own handshake was of no use. That never counts against the device or its site.
func (v *visit) serverFailed(err error) {
	v.failure = errBrokerHandshake
	if errors.Is(err, net.ErrClosed) { // The gateway has reset the connection.
		return
	}
	v.warn.Do(func() { v.log.Warn("TLS handshake with an adopted server failed", "server", v.server, "err", err) })
	for _, lasting := range []error{errAsksForCertificate, errOtherCertificate, errStaples} {
		if errors.Is(err, lasting) {
			v.failure = lasting
			v.habits.noteObstacle(&v.offer, lasting)
		}
	}
	if errors.Is(err, errNoCommonSuite) {
		v.failure = errNoCommonSuite
	}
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
			v.awaitDevice(ctx)
			return true, nil
		}
		isOpen = answer.Verdict == keyless.Corrected
	}
}

// awaitDevice returns once the device's handshake has ended at its site, which the first bytes show too.
func (v *visit) awaitDevice(ctx context.Context) {
	if !v.isReported {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxHold)
	defer cancel()
	_, _ = v.device.Asker.NextQuestion(ctx) // The relay finds a broken stream again.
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
	v.isReported = q.Manner != nil
	approval := &keyless.Answer{Verdict: keyless.Approved}
	if q.ToSign.IsZero() {
		return approval, nil
	}
	if approval.Signature, err = q.ToSign.Sign(v.certificate.PrivateKey.(crypto.Signer)); err != nil {
		return declined, err
	}
	return approval, nil
}

// correct returns a correction if a question expects another chain, or other choices than the broker has made.
func (v *visit) correct(q *keyless.Question, certificate *tls.Certificate) *keyless.Answer {
	correction := &keyless.Answer{Verdict: keyless.Corrected, Protocol: q.Protocol}
	manner := v.habits.manner(&q.Offer)
	hasMet := v.certificate != nil
	if hasMet {
		correction.Protocol, manner = v.protocol, v.manner
	}
	if q.Chain != keyless.IDOf(certificate.Certificate) {
		correction.Chain = certificate.Certificate
	}
	if q.Manner != nil {
		correction.Manner = &manner
	}
	hasOtherManner := hasMet && q.Manner != nil && *q.Manner != manner
	if correction.Chain == nil && correction.Protocol == q.Protocol && !hasOtherManner {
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
	if err == nil {
		_, err = v.learn(&state)
	}
	if err != nil {
		v.serverFailed(err)
		return errBrokerHandshake
	}
	return nil
}

// end is called when the connection has ended. A site resets the stream if the device's handshake has failed.
func (v *visit) end() {
	hasHandshake := v.certificate != nil && v.failure == nil
	if hasHandshake && !v.hasTicket.Load() && time.Since(v.metAt) >= ticketTime {
		v.habits.noteTickets(v.version, false)
	}
	switch {
	case !v.isApproved:
	case v.device.Asker.IsAbandoned():
		v.count(errSiteHandshake)
	default:
		v.count(nil)
	}
}
