package keyless

import (
	"crypto"
	"crypto/tls"
	"errors"
	"io"
	"slices"

	"sheaf/engine/credentials"
	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/split/stream"
	"sheaf/netstack/tlsproxy"
)

// These errors end an attempt before the hub's approval.
var (
	errCorrected  = errors.New("the broker answers differently than the site expected")
	errDeclined   = errors.New("the hub has not approved the handshake")
	errUnservable = errors.New("the site cannot answer this ClientHello")
)

// An attempt is one run of crypto/tls on a device's ClientHello. It asks the hub at most one question.
type attempt struct {
	conn     *Conn
	question Question
	// chain is nil until the ClientHello has been read, and stays nil if the site has not received the broker's chain.
	chain *chain
	// isResumed is set once crypto/tls has accepted the device's ticket.
	isResumed bool
	// verdict is the hub's answer to the question. It is Declined until an answer arrives.
	verdict Verdict
}

// config returns the settings for the attempt's tls.Server.
func (a *attempt) config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, CipherSuites: credentials.Suites, GetConfigForClient: a.configFor}
}

// configFor returns settings that answer a ClientHello as the broker is expected to answer it.
func (a *attempt) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	a.conn.beginNegotiation()
	q := &a.question
	q.Offer = OfferOf(hello)
	chain, expected := a.conn.server.expectation(&q.Offer)
	a.chain = chain
	q.Protocol = expected.protocol
	q.Profile = expected.profile
	if a.chain == nil {
		_, _ = a.ask() // The verdict says whether another attempt follows.
		return nil, errUnservable
	}
	q.Chain = a.chain.id
	certificate := tls.Certificate{Certificate: a.chain.der, Leaf: a.chain.leaf, PrivateKey: a}
	if !expected.profile.CanAnswer(hello, &certificate) || !tlsproxy.ChainFits(a.chain.der, a.conn.recordLimit()) {
		return nil, errUnservable
	}
	if err := a.conn.takeTurn(); err != nil {
		return nil, err
	}
	cfg := a.config()
	expected.profile.Apply(cfg, hello, expected.authorities)
	cfg.Certificates = []tls.Certificate{certificate}
	cfg.DynamicRecordSizingDisabled = true
	// The hub checks the reported certificate.
	expected.profile.UseTickets(cfg, a.chain.tickets, func(clientcert.ID) bool { return true })
	wrap := cfg.WrapSession
	cfg.WrapSession = func(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		if state.Version == tls.VersionTLS13 { // In TLS 1.2, the ticket is part of the handshake.
			a.conn.transport.deferTicket()
		}
		return wrap(state, session)
	}
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		a.isResumed = state.DidResume
		return nil
	}
	if q.Protocol != "" {
		cfg.NextProtos = []string{q.Protocol}
	}
	return cfg, nil
}

// extensionStatusRequest asks for a stapled OCSP answer (RFC 6066 section 8).
const extensionStatusRequest = 5

// OfferOf returns what a ClientHello asks of the broker.
func OfferOf(hello *tls.ClientHelloInfo) Offer {
	return Offer{
		ServerName: hello.ServerName, Protocols: slices.Clone(hello.SupportedProtos),
		HasTLS13:    slices.Contains(hello.SupportedVersions, tls.VersionTLS13),
		WantsStaple: slices.Contains(hello.Extensions, extensionStatusRequest),
	}
}

// ask sends the question, and returns the signature if the hub approves.
func (a *attempt) ask() (signature []byte, err error) {
	a.conn.endTurn()
	question, err := AppendQuestion(nil, &a.question)
	if err != nil || len(question) > stream.MaxQuestion {
		return nil, errUnservable
	}
	reply, err := a.conn.Stream.Ask(question)
	if err != nil {
		return nil, err
	}
	answer, err := ParseAnswer(reply)
	if err != nil {
		return nil, err
	}
	switch answer.Verdict {
	case Approved:
		a.verdict = Approved
		return answer.Signature, nil
	case Corrected:
		if err := a.conn.server.correct(&a.question.Offer, answer); err != nil {
			return nil, err
		}
		a.verdict = Corrected
		return nil, errCorrected
	case Refused:
		a.conn.server.noteRefusal()
	}
	return nil, errDeclined
}

// approve is called once the site's first flight is complete. It returns nil if the flight may be sent to the device. A
// flight that has neither a signature nor a resumed session is a HelloRetryRequest.
func (a *attempt) approve() error {
	switch {
	case a.verdict == Approved:
		return nil
	case !a.isResumed:
		return errUnservable
	}
	_, err := a.ask()
	return err
}

// Public implements [crypto.MessageSigner].
func (a *attempt) Public() crypto.PublicKey { return a.chain.leaf.PublicKey }

// SignMessage implements [crypto.MessageSigner].
func (a *attempt) SignMessage(_ io.Reader, message []byte, options crypto.SignerOpts) (signature []byte, err error) {
	if a.question.ToSign, err = newToSign(message, options); err != nil {
		return nil, err
	}
	return a.ask()
}

// Sign implements [crypto.MessageSigner]. It fails, because the hub cannot tell what a digest stands for.
func (a *attempt) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, errUnservable
}
