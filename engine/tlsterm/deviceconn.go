package tlsterm

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
	"sheaf/netstack/tlsproxy"
)

const (
	// maxHold limits how long the hub holds back its last handshake flight to the broker while the
	// device completes its handshake with the site. It is shorter than the relay's set-up timeout,
	// so that after a gap in the link the broker, and not the hub, decides whether the device is too late.
	maxHold = 20 * time.Second
	// maxReportWait replaces maxHold if the last flight needs the site's report of the device's certificate.
	// The broker's own timeout normally expires first.
	maxReportWait = 5 * time.Minute
	// If no ticket has arrived within ticketTime of the handshake, the hub concludes that the broker sends no tickets.
	ticketTime = maxHold + 10*time.Second
)

// A deviceConn is one device's connection to a [StandIn]. The goroutine that relays the connection owns it.
type deviceConn struct {
	*StandIn
	device *Device
	// attempt has the cheapest way that the device's earlier connections permit.
	attempt ways.Attempt
	began   time.Time
	// authority is nil if the hub has no client CA.
	authority *clientcert.Authority
	watcher   *dialogue.Watcher
	// whyAtHub is why the site has not terminated the TLS.
	whyAtHub error
	// ctx ends when the gateway resets the connection.
	ctx   context.Context
	reset context.CancelFunc
	// placement is nil until the connection's way has been decided. detour is nil unless a later reset may
	// move the device to a cheaper way.
	placement *placement
	detour    *detour
	// hasWorked is set if the device has been able to use the connection, or if the outcome is unclear.
	// The goroutine that observes the outcome sets it.
	hasWorked atomic.Bool

	// hello is the device's ClientHello. It is kept only between the calls of toServer and toClient.
	hello *tls.ClientHelloInfo
	// unfitHello is the device's ClientHello if the hub cannot answer it. It is set even if the connection has stayed
	// encrypted for another reason.
	unfitHello *tls.ClientHelloInfo
	// offer is what the hub has offered in its last handshake with the broker.
	// failure is why that handshake was unusable, or nil.
	offer   keyless.Offer
	failure error

	// These fields describe the broker's answer to the offer. certificate is nil until the hub has accepted an answer.
	certificate *tls.Certificate
	protocol    string
	version     uint16
	profile     keyless.Profile
	request     request
	answeredAt  time.Time
	// hasTicket is set by the goroutine that reads from the broker.
	hasTicket atomic.Bool

	// isApproved is set once the site may answer the device.
	isApproved bool
	// hasFinished is set once the site has reported the end of the handshake.
	hasFinished bool
	// needsRetry is set if the device's handshake with the hub has had a HelloRetryRequest.
	needsRetry bool
	// presentation is the device's certificate, if the broker has asked for one. It is kept from the device's handshake
	// until the hub's last flight to the broker.
	presentation *presentation
	// blamesCopy is set if the hub has presented a copy of the device's certificate in time,
	// so that the copy is the likely cause if the broker refuses the connection.
	blamesCopy bool
	hasCopy    bool // hasCopy is set if the hub has presented such a copy at all.
}

// Prepare sets up an interception so that the device's TLS is terminated if possible,
// at the device's site or else at the hub.
func (s *StandIn) Prepare(i *tlsproxy.Interception, d *Device) {
	c := s.newDeviceConn(i.Context, d)
	if d.Asker != nil {
		i.Delegate = c.answerSite
	}
	i.Context = c.ctx
	i.Watch = c.watch
	i.Ended = c.end
	// If the certificate has expired, the hub still reads the ClientHello, which shows whether a renewal would help the
	// device.
	if err := c.obstacle(); err != nil && err != errExpired {
		i.Passed = func(error) { c.take(ways.Encrypted, err) }
		return
	}
	i.Front = s.front
	i.ToServer = c.toServer
	i.ToClient = c.toClient
	i.ServerFailed = c.serverFailed
	i.ClientDone = c.clientDone
	i.ServerAsked = c.noteRequest
	i.ClientCertificate = c.certificateForBroker
	i.Passed = func(why error) { c.take(ways.Encrypted, cmp.Or(c.failure, why)) }
}

func (s *StandIn) newDeviceConn(ctx context.Context, d *Device) *deviceConn {
	c := &deviceConn{StandIn: s, device: d, began: time.Now()}
	c.choose(ways.AnyProgram)
	c.authority = s.ca.current()
	c.ctx, c.reset = context.WithCancel(ctx)
	c.watcher = dialogue.NewWatcher(c.noteOutcome)
	return c
}

// obstacle returns why the connection stays encrypted whatever the device sends, or nil.
func (c *deviceConn) obstacle() error {
	if err := c.checkFiles(); err != nil {
		return err
	}
	switch {
	case c.attempt.Way != ways.Encrypted:
		return nil
	case c.attempt.Failure == ways.Refused:
		return errCopyRefused
	case c.attempt.Failure == ways.Forbidden:
		return errForbidden
	case c.attempt.Failure != ways.Unfit:
		return errFailsDecrypted
	case c.authority == nil:
		return errHasCertificate
	}
	return errNoCopy
}

// toServer returns the settings with which the hub repeats a device's offer to the broker. It returns nil if the hub
// cannot terminate that device's TLS.
func (c *deviceConn) toServer(hello *tls.ClientHelloInfo) *tls.Config {
	offer := keyless.OfferOf(hello)
	c.identify(&offer, hello)
	err := c.checkOffer(&offer)
	// An obstacle that an earlier handshake with the broker has met still applies. Any other failure is tried again.
	if err == nil && c.failure != errBrokerHandshake {
		err = c.failure
	}
	if !c.canAnswer(hello) {
		c.unfitHello = new(*hello)
		c.unfitHello.Conn = nil // Conn would keep the handshake's buffers alive.
		err = cmp.Or[error](err, errNoCommonSuite)
	}
	if err != nil {
		c.take(ways.Encrypted, err)
		return nil
	}
	c.hello = hello
	return c.brokerConfig(&offer)
}

// canAnswer reports whether the hub's current certificate suits a device's hello.
func (c *deviceConn) canAnswer(hello *tls.ClientHelloInfo) bool {
	offer := keyless.OfferOf(hello)
	return c.servesName(offer.ServerName, c.device.Dialled) &&
		c.profiles.expected(&offer).CanAnswer(hello, c.presented())
}

// toClient returns the settings with which the hub answers the device as the broker has answered the hub.
func (c *deviceConn) toClient(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := c.learn(state)
	if err != nil {
		return nil, err
	}
	hello := c.hello
	c.hello = nil // The hello would keep the device's first flight in memory.
	if !c.profile.CanAnswer(hello, c.certificate) {
		return nil, errNoCommonSuite
	}
	own := shared.Clone()
	c.profile.Apply(own, hello, c.request.authorities)
	c.profile.UseTickets(own, c.base, c.mayResume)
	own.VerifyConnection = func(state tls.ConnectionState) error {
		c.needsRetry = state.HelloRetryRequest
		if c.request.isMade {
			// crypto/tls checks the key later, so the presentation is used only if the handshake succeeds.
			c.presentation = presentationOf(&state)
		}
		return nil
	}
	return own, nil
}

// learn records the broker's answer to the hub, and returns the settings that present the same certificates.
func (c *deviceConn) learn(state *tls.ConnectionState) (*tls.Config, error) {
	shared, err := c.imitate(state)
	if err != nil {
		return nil, err
	}
	if !c.profiles.knowsTickets(c.version) { // The handshake has waited for a ticket, and none has arrived.
		c.profiles.noteTickets(c.version, false)
	}
	c.profiles.noteSuccess(&c.offer, c.request)
	c.certificate = &shared.Certificates[0]
	c.protocol = state.NegotiatedProtocol
	c.profile = c.request.addTo(c.profiles.noteVersion(&c.offer, state.Version))
	c.answeredAt = time.Now()
	return shared, nil
}

// checkOffer returns why a connection must stay encrypted, or nil.
func (c *deviceConn) checkOffer(o *keyless.Offer) error {
	if err := c.obstacle(); err != nil {
		return err
	}
	if !c.servesName(o.ServerName, c.device.Dialled) {
		return errOtherName
	}
	err := c.profiles.obstacleFor(o)
	if errors.Is(err, errOtherCertificate) { // If the key has arrived, the next poll would reset this connection.
		c.Poll()
	}
	if err != nil && !c.isCured(err) {
		c.offer = *o
		return err
	}
	return nil
}

func (c *deviceConn) brokerConfig(o *keyless.Offer) *tls.Config {
	c.offer = *o
	c.certificate = nil
	c.request = request{}
	c.failure = nil
	cfg := configFor(o)
	cfg.VerifyConnection = c.verifyBroker
	cfg.ClientSessionCache = ticketWatch{c}
	return cfg
}

// configFor returns settings that repeat an offer to the broker, and accept any certificate.
func configFor(o *keyless.Offer) *tls.Config {
	cfg := &tls.Config{
		ServerName: o.ServerName, NextProtos: o.Protocols, DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true,
	}
	if o.HasTLS13 { // A broker that requires TLS 1.3 must still refuse the devices that lack it.
		cfg.MaxVersion = tls.VersionTLS13
	}
	return cfg
}

// verifyBroker accepts a broker that the hub can stand in for.
func (c *deviceConn) verifyBroker(state tls.ConnectionState) error {
	c.version = state.Version
	if c.offer.WantsStaple && len(state.OCSPResponse) > 0 {
		return errStaples
	}
	_, err := c.keyFor(&state)
	return err
}

// serverFailed records why the hub's handshake with the broker was unusable. Such a failure never counts against the
// device or its site.
func (c *deviceConn) serverFailed(err error) {
	c.failure = errBrokerHandshake
	if errors.Is(err, net.ErrClosed) { // The gateway has reset the connection.
		return
	}
	c.warn.Do(func() { c.log.Warn("TLS handshake with an adopted server failed", "server", c.server, "err", err) })
	if c.certificate == nil && c.request.isMade && c.authority == nil { // The hub has presented no certificate.
		err = errAsksForCertificate
	}
	switch {
	case errors.Is(err, errAsksForCertificate), errors.Is(err, errOtherCertificate), errors.Is(err, errStaples):
		c.failure = err
		c.profiles.noteObstacle(&c.offer, err)
	case errors.Is(err, errNoCommonSuite):
		c.failure = err
	}
}

func (c *deviceConn) clientDone(err error) {
	switch {
	case err == nil:
		c.take(ways.AtHub, c.explainTermination())
	case c.request.isMade && keyless.IsAboutCertificate(err):
		c.rejectCertificate(err)
	default:
		c.watcher.Conclude(ways.NoHandshake)
	}
}

// wouldEndAtSite reports whether the site would ask for a signature now, and get it.
func (c *deviceConn) wouldEndAtSite() bool {
	return c.device.Site.isAsking() && c.checkSigning(c.presented()) == nil
}

// checkSigning returns why the site gets no signature for a certificate, or nil.
func (c *deviceConn) checkSigning(certificate *tls.Certificate) error {
	if err := c.device.CheckSigning(certificate.Leaf); err != nil {
		return signingError{err}
	}
	return nil
}

// explainTermination returns why the hub, and not the site, has terminated the TLS.
func (c *deviceConn) explainTermination() error {
	switch d := c.device; {
	case d.Asker == nil:
		return errPacketMode
	case c.needsRetry:
		return errNeedsRetry
	default:
		return cmp.Or[error](c.checkSigning(c.presented()), c.whyAtHub, errNotAsked)
	}
}

// end is called when the connection has ended.
func (c *deviceConn) end() {
	c.watcher.ServerEnded()
	c.reset()
	c.leave()
	hasHandshake := c.certificate != nil && c.failure == nil
	if hasHandshake && !c.hasTicket.Load() && time.Since(c.answeredAt) >= ticketTime {
		c.profiles.noteTickets(c.version, false)
	}
}
