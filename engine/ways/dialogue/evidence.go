package dialogue

import (
	"sheaf/engine/ways"
	"sheaf/parsers/tls"
)

// Evidence says what was seen of a login. An outcome errs on the side that keeps a device working, so a report cannot
// rely on the outcome alone.
type Evidence struct {
	Sign Sign
	// AnswerSize is the size of the server's answer in plaintext. It leaves out messages that
	// are as long as a session ticket.
	AnswerSize int
}

// A Sign is the most telling event of a login.
type Sign uint8

// These are the signs.
const (
	SignNone Sign = iota
	// SignContinued means that the client has gone on after the server's answer.
	SignContinued
	// SignAccepted means that the server has accepted the login in plaintext, and that the client has then left.
	SignAccepted
	// SignAnswered means that the client has left after an encrypted answer, which may have been a refusal.
	SignAnswered
	// SignRefused means that the handshake has failed, or that the server has refused
	// the login or ended the connection.
	SignRefused
	// SignUnanswered means that the client has not waited, and that the server has then closed without a reply to the
	// login. That may have been a refusal.
	SignUnanswered
)

// Resembles reports whether an encrypted answer may be the same as an earlier refusal.
func (e Evidence) Resembles(refusal Evidence) bool {
	extra := e.AnswerSize - refusal.AnswerSize
	return e.Sign == SignAnswered && refusal.Sign == SignRefused && (extra == 0 || extra == javaPadding)
}

// A witness gathers the evidence on one dialogue.
type witness struct {
	Evidence
	// headers follows the server's records. hasMessage is set once the server has sent data after the handshake.
	headers    tls.HeaderScanner
	hasMessage bool
}

// settle records a sign, unless an earlier one has already shown how the login went.
func (w *witness) settle(s Sign) {
	if w.Sign == SignNone || w.Sign == SignAnswered {
		w.Sign = s
	}
}

// witnessRefusal processes the last bytes of a refusal in plaintext.
func (d *dialogue) witnessRefusal(size int) {
	d.witness.settle(SignRefused)
	if size+overhead13 <= maxRefusal {
		d.witness.AnswerSize = size
	}
}

// witnessAnswer processes the server's TLS records, which are borrowed for the call.
func (d *dialogue) witnessAnswer(b []byte) {
	w := &d.witness
	for _, h := range w.headers.Scan(b) {
		name, length := h.Name(), h.FragmentLen()
		switch isAlert := isNotice(name, length); {
		case d.stage == handshaking, isAlert && d.mayHaveLeft:
		case isAlert && !w.hasMessage: // TLS 1.3 refuses a client's certificate only now (RFC 8446 section 4.4.2.4).
			w.settle(SignRefused)
		case isAlert:
			w.settle(SignAnswered)
		case name == tls.ApplicationData:
			d.witnessMessage(length)
		}
	}
}

// witnessMessage processes an encrypted message of the server. A long one may be only a session ticket,
// but the refusals of AMQP are long too.
func (d *dialogue) witnessMessage(length int) {
	w := &d.witness
	w.hasMessage = true
	switch {
	case d.stage < asked:
	case length <= maxRefusal:
		w.AnswerSize += d.records.plainSize(length)
		w.settle(SignAnswered)
	case d.records.isAMQP:
		w.settle(SignAnswered)
	}
}

// witnessReaction processes a record that the client sends after an encrypted answer.
func (d *dialogue) witnessReaction(length int) {
	if d.witness.Sign == SignAnswered && !d.records.mayBeGoodbye(length) {
		d.witness.settle(SignContinued)
	}
}

// evidence returns the evidence on a dialogue that has been judged.
func (d *dialogue) evidence() Evidence {
	switch {
	case d.outcome == ways.Used && d.witness.Sign != SignUnanswered:
		return Evidence{Sign: SignContinued}
	case d.outcome == ways.NoHandshake:
		return Evidence{Sign: SignRefused}
	}
	return d.witness.Evidence
}
