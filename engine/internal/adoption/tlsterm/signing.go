package tlsterm

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"

	"sheaf/engine/internal/adoption/keyless"
	"sheaf/engine/internal/adoption/ways"
	"sheaf/internal/core/split/stream"
)

// This file has the part of a visit in which the hub answers a site's questions.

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
			v.take(ways.AtSite, nil)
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
	limit := maxHold
	if v.request.isMade {
		ctx, limit = v.ctx, maxReportWait
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	text, err := v.device.Asker.NextQuestion(ctx) // The relay finds a broken stream again.
	v.hasFinished = err == nil
	if report, err := keyless.ParseReport(text); err == nil && v.request.isMade {
		v.presentation = &presentation{Report: report}
	}
}

// judge answers a question, and says why if it declines or refuses. It calls secure only for a question that it would
// otherwise approve, and at most once for the connection.
func (v *visit) judge(text []byte, secure func(*tls.Config) (tls.ConnectionState, error)) (*keyless.Answer, error) {
	declined := &keyless.Answer{Verdict: keyless.Declined}
	q, err := keyless.ParseQuestion(text)
	if err == nil {
		v.identify(&q.Offer, nil)
		err = v.checkOffer(&q.Offer)
	}
	if err != nil {
		return declined, err
	}
	certificate := cmp.Or(v.certificate, v.presented())
	if err := v.checkSigning(certificate); err != nil {
		v.device.Site.noteRefusal()
		return &keyless.Answer{Verdict: keyless.Refused}, err
	}
	if v.attempt.Way != ways.AtSite {
		return declined, errFailsAtSite
	}
	if err := v.checkRequest(q); err != nil {
		return declined, err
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
		if err := v.checkRequest(q); err != nil {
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
	request := v.expectedRequest(&q.Offer)
	manner := request.addTo(v.habits.manner(&q.Offer))
	hasMet := v.certificate != nil
	if hasMet {
		correction.Protocol, manner = v.protocol, v.manner
	}
	if q.Chain != keyless.IDOf(certificate.Certificate) {
		correction.Chain = certificate.Certificate
	}
	if q.Manner != nil {
		correction.Manner, correction.Authorities = &manner, request.authorities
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
