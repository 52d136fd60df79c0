package tlsterm

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"

	"sheaf/engine/split/stream"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
)

// This file has the methods of deviceConn with which the hub answers a site's questions about a handshake.

// answerSite is [tlsproxy.Interception.Delegate]. It approves at most one handshake, and so signs at most once.
func (c *deviceConn) answerSite(
	ctx context.Context, secure func(*tls.Config) (tls.ConnectionState, error),
) (isDecrypted bool, err error) {
	isOpen := true
	for {
		text, err := c.device.Asker.NextQuestion(ctx)
		if text == nil {
			return false, err
		}
		answer := &keyless.Answer{Verdict: keyless.Declined}
		if isOpen {
			answer, c.whyAtHub = c.judge(text, secure)
		}
		reply, err := keyless.AppendAnswer(nil, answer)
		if err != nil || len(reply) > stream.MaxAnswer {
			answer = &keyless.Answer{Verdict: keyless.Refused}
			reply = nil
			c.whyAtHub = errLongChain
		}
		c.device.Asker.Answer(reply)
		if answer.Verdict == keyless.Approved {
			c.isApproved = true
			c.take(ways.AtSite, nil)
			c.awaitDevice(ctx)
			return true, nil
		}
		isOpen = answer.Verdict == keyless.Corrected
	}
}

// awaitDevice waits until the site reports the end of the device's handshake. The stream's first
// data also counts as that report.
func (c *deviceConn) awaitDevice(ctx context.Context) {
	limit := maxHold
	if c.request.isMade {
		ctx = c.ctx
		limit = maxReportWait
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	text, err := c.device.Asker.NextQuestion(ctx) // If the stream has broken, the relay gets the same error later.
	c.hasFinished = err == nil
	if report, err := keyless.ParseReport(text); err == nil && c.request.isMade {
		c.presentation = &presentation{Report: report}
	}
}

// judge returns the answer to a question, and the reason if that answer declines or refuses. secure performs the hub's
// handshake with the broker. judge calls it only for a question that has passed all other checks, and at most once for
// the connection.
func (c *deviceConn) judge(
	text []byte, secure func(*tls.Config) (tls.ConnectionState, error),
) (*keyless.Answer, error) {
	declined := &keyless.Answer{Verdict: keyless.Declined}
	q, err := keyless.ParseQuestion(text)
	if err == nil {
		c.identify(&q.Offer, nil)
		err = c.checkOffer(&q.Offer)
	}
	if err != nil {
		return declined, err
	}
	certificate := cmp.Or(c.certificate, c.presented())
	if err := c.checkSigning(certificate); err != nil {
		c.device.Site.noteRefusal()
		return &keyless.Answer{Verdict: keyless.Refused}, err
	}
	if err := c.checkRequest(q); err != nil {
		return declined, err
	}
	if correction := c.correct(q, certificate); correction != nil {
		return correction, nil
	}
	if err := c.admitSignature(q, certificate); err != nil {
		return declined, err
	}
	if c.certificate == nil {
		if err := c.handshakeWithBroker(&q.Offer, secure); err != nil {
			return declined, err
		}
		if err := c.checkRequest(q); err != nil {
			return declined, err
		}
		if correction := c.correct(q, c.certificate); correction != nil {
			return correction, nil
		}
	}
	approval := &keyless.Answer{Verdict: keyless.Approved}
	if q.ToSign.IsZero() {
		return approval, nil
	}
	if approval.Signature, err = q.ToSign.Sign(c.certificate.PrivateKey.(crypto.Signer)); err != nil {
		return declined, err
	}
	return approval, nil
}

// correct returns a correction if a question expects another chain, ALPN protocol or profile than the broker's.
// Otherwise it returns nil.
func (c *deviceConn) correct(q *keyless.Question, certificate *tls.Certificate) *keyless.Answer {
	correction := &keyless.Answer{Verdict: keyless.Corrected, Protocol: q.Protocol}
	request := c.expectedRequest(&q.Offer)
	profile := request.addTo(c.profiles.expected(&q.Offer))
	hasAnswer := c.certificate != nil
	if hasAnswer {
		correction.Protocol = c.protocol
		profile = c.profile
	}
	if q.Chain != keyless.IDOf(certificate.Certificate) {
		correction.Chain = certificate.Certificate
	}
	correction.Profile = profile
	correction.Authorities = request.authorities
	hasOtherProfile := hasAnswer && q.Profile != profile
	if correction.Chain == nil && correction.Protocol == q.Protocol && !hasOtherProfile {
		return nil
	}
	return correction
}

// admitSignature returns why a question's message must not be signed, or nil.
func (c *deviceConn) admitSignature(q *keyless.Question, certificate *tls.Certificate) error {
	if q.ToSign.IsZero() {
		return nil
	}
	if err := q.ToSign.Check(certificate.Leaf.PublicKey); err != nil {
		return err
	}
	if !c.device.Site.takeSignature() {
		return errSignatureLimit
	}
	return nil
}

// handshakeWithBroker performs the hub's own handshake with the broker, and records the result.
func (c *deviceConn) handshakeWithBroker(
	o *keyless.Offer, secure func(*tls.Config) (tls.ConnectionState, error),
) error {
	state, err := secure(c.brokerConfig(o))
	if err == nil {
		_, err = c.learn(&state)
	}
	if err != nil {
		c.serverFailed(err)
		return errBrokerHandshake
	}
	return nil
}
