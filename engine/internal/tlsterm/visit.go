package tlsterm

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"sheaf/engine/internal/keyless"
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
	// reset resets the connection, and detour is nil unless that may become worthwhile.
	reset  context.CancelFunc
	detour *detour

	// hello is set from toServer until toClient.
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
	i.Context, v.reset = context.WithCancel(i.Context)
	i.Ended = v.end
	if err := s.obstacle(d); err != nil {
		i.Passed = func(error) { v.stayEncrypted(err) }
		return
	}
	i.Front, i.ToServer, i.ToClient = s.front, v.toServer, v.toClient
	i.ServerFailed, i.ClientDone = v.serverFailed, v.clientDone
	i.Passed = func(why error) { v.stayEncrypted(cmp.Or(v.failure, why)) }
}

func (v *visit) stayEncrypted(why error) {
	v.outcomes.stayedEncrypted(v.device, why)
	if isCurable(why) {
		v.noteDetour(func() bool { return v.isCured(why) })
	}
}

func (v *visit) noteDetour(isOver func() bool) {
	v.detour = &detour{site: v.device.Site, isOver: isOver, reset: v.reset}
	v.detours.add(v.detour)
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
		v.stayEncrypted(err)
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
	hello := v.hello
	v.hello = nil // It holds on to the device's first flight.
	if !v.manner.CanAnswer(hello, v.certificate) {
		return nil, errNoCommonSuite
	}
	own := shared.Clone()
	v.manner.Apply(own, hello)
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
	v.certificate, v.protocol = &shared.Certificates[0], state.NegotiatedProtocol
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
	if err := v.habits.obstacleFor(o); !v.isCured(err) {
		return err
	}
	return nil
}

func (v *visit) brokerConfig(o *keyless.Offer) *tls.Config {
	v.offer, v.certificate, v.failure = *o, nil, nil
	cfg := &tls.Config{
		ServerName: o.ServerName, NextProtos: o.Protocols, DynamicRecordSizingDisabled: true,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, errAsksForCertificate },
		VerifyConnection:     v.verifyBroker, ClientSessionCache: ticketWatch{v},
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
	switch {
	case errors.Is(err, errAsksForCertificate), errors.Is(err, errOtherCertificate), errors.Is(err, errStaples):
		v.failure = err
		v.habits.noteObstacle(&v.offer, err)
	case errors.Is(err, errNoCommonSuite):
		v.failure = err
	}
}

func (v *visit) clientDone(err error) {
	v.count(err)
	if err != nil {
		return
	}
	v.outcomes.endedAtHub(v.device, v.explainTermination())
	canAsk := v.device.Asker != nil && v.device.Asker.CanAsk()
	if canAsk && !v.wouldEndAtSite() {
		v.noteDetour(v.wouldEndAtSite)
	}
}

// wouldEndAtSite reports whether the site would ask for a signature now, and get it.
func (v *visit) wouldEndAtSite() bool {
	return v.device.Site.isAsking() && v.device.CheckSigning(v.presented().Leaf) == nil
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

// end is called when the connection has ended. A site resets the stream if the device's handshake has failed.
func (v *visit) end() {
	v.reset()
	v.detours.remove(v.detour)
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
