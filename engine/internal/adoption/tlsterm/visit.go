package tlsterm

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"sheaf/engine/internal/adoption/dialogue"
	"sheaf/engine/internal/adoption/keyless"
	"sheaf/engine/internal/adoption/ways"
	"sheaf/internal/base/clientcert"
	"sheaf/netstack"
)

const (
	// maxHold is how long the hub's last flight waits for the end of the device's handshake at its site. It ends before
	// the time for the relay's set-up does, so that a gap in the link leaves the decision to the broker.
	maxHold = 20 * time.Second
	// maxReportWait replaces it if that flight needs the site's report. The broker's own timeout normally ends earlier.
	maxReportWait = 5 * time.Minute
	// A broker that has sent no ticket within ticketTime of the handshake sends none.
	ticketTime = maxHold + 10*time.Second
)

// A visit is one device's connection to a [StandIn]. The goroutine that relays the connection owns it.
type visit struct {
	*StandIn
	device *Device
	// attempt has the cheapest way that the device's earlier connections permit.
	attempt ways.Attempt
	began   time.Time
	// authority is nil if the hub has no client CA.
	authority *clientcert.Authority
	watcher   *dialogue.Watcher
	// whyAtHub is why the site has not ended the TLS.
	whyAtHub error
	// ctx ends when the gateway resets the connection.
	ctx   context.Context
	reset context.CancelFunc
	// place is nil until the connection has its way, and detour unless a reset may become worthwhile.
	place  *place
	detour *detour
	// hasWorked is set by the goroutine that has seen the outcome.
	hasWorked atomic.Bool

	// hello is set from toServer until toClient.
	hello *tls.ClientHelloInfo
	// unfitHello is the device's hello if the hub could not answer it, whatever other reason has kept it encrypted.
	unfitHello *tls.ClientHelloInfo
	// offer is what the hub has last asked of the broker, and failure why that handshake was of no use.
	offer   keyless.Offer
	failure error

	// These describe the broker's answer. certificate is nil before the hub has accepted one.
	certificate *tls.Certificate
	protocol    string
	version     uint16
	manner      keyless.Manner
	request     request
	metAt       time.Time
	// hasTicket is set by the goroutine that reads from the broker.
	hasTicket atomic.Bool

	// isApproved is set once the site may answer the device, and isReported if it then reports the handshake's end.
	isApproved, isReported bool
	// hasFinished is set once the site has done so.
	hasFinished bool
	// needsRetry is set if the device's handshake with the hub has had a HelloRetryRequest.
	needsRetry bool
	// presentation is set between the device's handshake and the hub's last flight, if the broker has made a request.
	presentation *presentation
	// blamesCopy is set if that flight has a copy of the device's certificate, and nothing else would explain a refusal.
	blamesCopy bool
}

// Prepare makes an interception decrypt a device's connection if it can, at the device's site or else at the hub.
func (s *StandIn) Prepare(i *netstack.Interception, d *Device) {
	v := s.newVisit(i.Context, d)
	if d.Asker != nil && d.Asker.CanAsk() {
		i.Delegate = v.answerSite
	}
	i.Context, i.Watch, i.Ended = v.ctx, v.watch, v.end
	// With an expired certificate, the hello still shows whether a renewal would help the device.
	if err := v.obstacle(); err != nil && err != errExpired {
		i.Passed = func(error) { v.take(ways.Encrypted, err) }
		return
	}
	i.Front, i.ToServer, i.ToClient = s.front, v.toServer, v.toClient
	i.ServerFailed, i.ClientDone = v.serverFailed, v.clientDone
	i.ServerAsked, i.ClientCertificate = v.noteRequest, v.certificateForBroker
	i.Passed = func(why error) { v.take(ways.Encrypted, cmp.Or(v.failure, why)) }
}

func (s *StandIn) newVisit(ctx context.Context, d *Device) *visit {
	v := &visit{StandIn: s, device: d, began: time.Now()}
	v.choose(ways.AnyProgram)
	v.authority = s.ca.current()
	v.ctx, v.reset = context.WithCancel(ctx)
	v.watcher = dialogue.NewWatcher(v.noteOutcome)
	return v
}

// obstacle returns why the connection stays encrypted whatever the device sends, or nil.
func (v *visit) obstacle() error {
	if err := v.checkFiles(); err != nil {
		return err
	}
	switch {
	case v.attempt.Way != ways.Encrypted:
		return nil
	case v.attempt.Failure == ways.Refused:
		return errCopyRefused
	case v.attempt.Failure != ways.Unfit:
		return errFailsDecrypted
	case v.authority == nil:
		return errHasCertificate
	}
	return errNoCopy
}

// toServer returns the settings with which the hub repeats a device's request to the broker, or nil if it cannot
// answer that device itself.
func (v *visit) toServer(hello *tls.ClientHelloInfo) *tls.Config {
	offer := keyless.OfferOf(hello)
	v.identify(&offer, hello)
	err := v.checkOffer(&offer)
	if err == nil && v.failure != errBrokerHandshake { // The question of a site of 0.6.0 has only a part of the offer.
		err = v.failure
	}
	if !v.canAnswer(hello) {
		v.unfitHello = new(*hello)
		v.unfitHello.Conn = nil // It holds on to the buffers of the handshake.
		err = cmp.Or[error](err, errNoCommonSuite)
	}
	if err != nil {
		v.take(ways.Encrypted, err)
		return nil
	}
	v.hello = hello
	return v.brokerConfig(&offer)
}

// canAnswer reports whether the hub's current certificate suits a device's hello.
func (v *visit) canAnswer(hello *tls.ClientHelloInfo) bool {
	offer := keyless.OfferOf(hello)
	return v.servesName(offer.ServerName, v.device.Dialled) && v.habits.manner(&offer).CanAnswer(hello, v.presented())
}

// toClient returns the settings with which the hub answers the device as the broker has answered the hub.
func (v *visit) toClient(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := v.learn(state)
	if err != nil {
		return nil, err
	}
	hello := v.hello
	v.hello = nil // It holds on to the device's first flight.
	if !v.manner.CanAnswer(hello, v.certificate) {
		return nil, errNoCommonSuite
	}
	own := shared.Clone()
	v.manner.Apply(own, hello, v.request.authorities)
	v.manner.UseTickets(own, v.base, v.mayResume)
	own.VerifyConnection = func(state tls.ConnectionState) error {
		v.needsRetry = state.HelloRetryRequest
		if v.request.isMade { // The key is checked later, and the presentation is used only if the handshake succeeds.
			v.presentation = presentationOf(&state)
		}
		return nil
	}
	return own, nil
}

// learn records the broker's answer to the hub, and returns the settings that present the same certificates.
func (v *visit) learn(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := v.imitate(state)
	if err != nil {
		return nil, err
	}
	if !v.habits.knowsTickets(v.version) { // The handshake has waited for a ticket in vain.
		v.habits.noteTickets(v.version, false)
	}
	v.habits.noteSuccess(&v.offer, v.request)
	v.certificate, v.protocol = &shared.Certificates[0], state.NegotiatedProtocol
	v.manner, v.metAt = v.request.addTo(v.habits.noteVersion(&v.offer, state.Version)), time.Now()
	return shared, nil
}

// checkOffer returns why a connection must stay encrypted, or nil.
func (v *visit) checkOffer(o *keyless.Offer) error {
	if err := v.obstacle(); err != nil {
		return err
	}
	if !v.servesName(o.ServerName, v.device.Dialled) {
		return errOtherName
	}
	if err := v.habits.obstacleFor(o); err != nil && !v.isCured(err) {
		v.offer = *o
		return err
	}
	return nil
}

func (v *visit) brokerConfig(o *keyless.Offer) *tls.Config {
	v.offer, v.certificate, v.request, v.failure = *o, nil, request{}, nil
	cfg := &tls.Config{
		ServerName: o.ServerName, NextProtos: o.Protocols, DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true,
		VerifyConnection: v.verifyBroker, ClientSessionCache: ticketWatch{v},
	}
	if o.HasTLS13 { // A broker that insists on it must still refuse other clients.
		cfg.MaxVersion = tls.VersionTLS13
	}
	return cfg
}

// verifyBroker accepts a broker that the hub can stand in for.
func (v *visit) verifyBroker(state tls.ConnectionState) error {
	v.version = state.Version
	if v.offer.WantsStaple && len(state.OCSPResponse) > 0 {
		return errStaples
	}
	_, err := v.keyFor(&state)
	return err
}

// serverFailed records why the hub's own handshake was of no use. That never counts against the device or its site.
func (v *visit) serverFailed(err error) {
	v.failure = errBrokerHandshake
	if errors.Is(err, net.ErrClosed) { // The gateway has reset the connection.
		return
	}
	v.warn.Do(func() { v.log.Warn("TLS handshake with an adopted server failed", "server", v.server, "err", err) })
	if v.certificate == nil && v.request.isMade && v.authority == nil { // The hub has presented no certificate.
		err = errAsksForCertificate
	}
	switch {
	case errors.Is(err, errAsksForCertificate), errors.Is(err, errOtherCertificate), errors.Is(err, errStaples):
		v.failure = err
		v.habits.noteObstacle(&v.offer, err)
	case errors.Is(err, errNoCommonSuite):
		v.failure = err
	}
}

func (v *visit) clientDone(err error) {
	switch {
	case err == nil:
		v.take(ways.AtHub, v.explainTermination())
	case v.request.isMade && keyless.IsAboutCertificate(err):
		v.rejectCertificate(err)
	default:
		v.watcher.Conclude(ways.NoHandshake)
	}
}

// wouldEndAtSite reports whether the site would ask for a signature now, and get it.
func (v *visit) wouldEndAtSite() bool {
	return v.device.Site.isAsking() && v.checkSigning(v.presented()) == nil
}

// checkSigning returns why the site gets no signature for a certificate, or nil.
func (v *visit) checkSigning(certificate *tls.Certificate) error {
	if err := v.device.CheckSigning(certificate.Leaf); err != nil {
		return signingError{err}
	}
	return nil
}

// explainTermination returns why the TLS has ended at the hub and not at the site.
func (v *visit) explainTermination() error {
	switch d := v.device; {
	case d.Asker == nil:
		return errPacketMode
	case !d.Asker.CanAsk():
		return errOlderSite
	case v.needsRetry:
		return errNeedsRetry
	default:
		return cmp.Or[error](v.checkSigning(v.presented()), v.whyAtHub, errNotAsked)
	}
}

// end is called when the connection has ended.
func (v *visit) end() {
	v.watcher.ServerEnded()
	v.reset()
	v.leave()
	hasHandshake := v.certificate != nil && v.failure == nil
	if hasHandshake && !v.hasTicket.Load() && time.Since(v.metAt) >= ticketTime {
		v.habits.noteTickets(v.version, false)
	}
}
