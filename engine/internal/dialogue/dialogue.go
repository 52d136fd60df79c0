// Package dialogue finds out whether a device could use its connection to a broker. It looks only at who has spoken
// when, so it also works on TLS records, and gives comparable results on every way.
//
//	handshaking --> greeted --> asked --> answered
//	 (TLS only)     the client   the server   the client speaks again, or
//	                logs in      answers      stays: the connection is used
//
// A connection that ends earlier has failed, unless the client has sent its message with its login, awaits no
// acknowledgement, and has left by itself.
// The gateway's own TLS handshake is no answer from the broker.
//
// # Limitations
//
//   - In encrypted TLS 1.3, a session ticket looks like an answer, and a refusal like an acceptance.
//   - A client that leaves before any answer counts as having got in, although the server may drop its message.
//   - Any answer counts as success in a protocol whose login package greeting does not know, such as that of NATS.
package dialogue

import (
	"time"

	"sheaf/engine/internal/greeting"
	"sheaf/engine/internal/ways"
	"sheaf/parsers/tls"
)

const (
	// A client that stays for stayTime after the server's answer has got in. If TLS hides the answer, it must stay for
	// hiddenStayTime, which is longer than clients wait for one.
	stayTime, hiddenStayTime = 10 * time.Second, 2 * time.Minute
	// A client that leaves giveUpTime or longer after its login has waited for an answer.
	giveUpTime = 2 * time.Second
	// maxLogin bounds the client's bytes that are kept. More count as more than a login.
	maxLogin = 2 << 10
)

// A stage says how far a dialogue has come. The package comment has the diagram.
type stage uint8

const (
	silent stage = iota
	handshaking
	greeted
	asked
	answered
	judged
)

// A dialogue follows one connection. It has no clock, and its zero value is a new connection.
type dialogue struct {
	stage   stage
	outcome ways.Outcome // outcome is final in the stage judged.
	// isServed is set once the client has got a byte.
	isServed bool
	// hasGivenUp is set if the client has left after waiting for the server.
	hasGivenUp bool

	// isHidden is set if the bytes are TLS records, which the scanner follows.
	isHidden bool
	records  recordScanner

	// login is owned. It has the client's plaintext in the stage asked, and kind says what that is.
	login []byte
	kind  greeting.Kind
	// messages counts the client's records after its handshake that are larger than an alert, and notices the others.
	messages, notices int

	// spokeAt is when the client last sent bytes.
	askedAt, answeredAt, spokeAt time.Duration
}

func (d *dialogue) conclude(o ways.Outcome) {
	if d.stage != judged {
		d.stage, d.outcome, d.login = judged, o, nil
	}
}

// decrypt records that a gateway has completed the client's handshake. The bytes are plaintext from now on.
func (d *dialogue) decrypt() {
	if d.stage != judged {
		*d = dialogue{stage: greeted, isServed: true}
	}
}

// clientSent follows bytes of the client, which are borrowed for the call.
func (d *dialogue) clientSent(now time.Duration, b []byte) {
	d.spokeAt = now
	if d.stage == silent && tls.Name(b[0]) == tls.Handshake {
		d.stage, d.isHidden = handshaking, true
	}
	switch {
	case d.stage == judged:
	case d.isHidden:
		for kind := range d.records.scan(b) {
			d.followRecord(now, kind)
		}
	case d.stage == answered:
		d.conclude(ways.Used)
	default:
		d.followLogin(now, b)
	}
}

func (d *dialogue) followLogin(now time.Duration, b []byte) {
	if d.stage != asked {
		d.stage, d.askedAt = asked, now
	}
	d.login = append(d.login, b[:min(len(b), maxLogin-len(d.login))]...)
	d.kind = greeting.Classify(d.login)
	if len(d.login) == maxLogin && d.kind != greeting.Opaque {
		d.kind = greeting.Pipelined
	}
}

// followRecord follows one of the client's TLS records.
func (d *dialogue) followRecord(now time.Duration, kind recordKind) {
	switch {
	case d.stage == handshaking && kind == recordFinished:
		d.stage = greeted
	case d.stage == handshaking, d.stage == judged:
	case kind == recordNotice:
		d.notices++
		if d.stage == answered && d.notices > 1 { // A connection has only one closing alert.
			d.conclude(ways.Used)
		}
	case kind != recordMessage:
	case d.stage == answered:
		d.conclude(ways.Used)
	case d.stage == greeted:
		d.stage, d.askedAt, d.messages = asked, now, 1
	default:
		d.messages++
	}
}

// serverSent follows bytes for the client, which are borrowed for the call.
func (d *dialogue) serverSent(now time.Duration, b []byte) {
	d.isServed = true
	switch {
	case d.stage != asked:
	case d.isHidden:
		d.stage, d.answeredAt = answered, now
	case d.kind != greeting.Opaque && isRefusal(b):
		d.conclude(ways.NoLogin)
	case !d.hasSentAll():
		d.stage, d.answeredAt, d.login = answered, now, nil
	default:
		d.conclude(ways.Used)
	}
}

// deadline returns when the client will have stayed for long enough. It is valid in the stage answered.
func (d *dialogue) deadline() time.Duration {
	if d.isHidden {
		return d.answeredAt + hiddenStayTime
	}
	return d.answeredAt + stayTime
}

// hasSentAll reports whether the client has sent all that a short visit needs before the server's answer.
func (d *dialogue) hasSentAll() bool {
	if d.isHidden {
		return d.messages > 1 || d.notices > 1
	}
	return !d.kind.IsRepeatable() && !awaitsBroker(d.login)
}

// clientEnded follows the client's FIN or reset.
func (d *dialogue) clientEnded(now time.Duration) {
	hasWaited := now-d.askedAt >= giveUpTime
	d.hasGivenUp = now-d.spokeAt >= giveUpTime || hasWaited && d.stage >= asked
	switch {
	case d.stage == asked && d.kind == greeting.Opaque: // The server may never answer.
		d.conclude(ways.Used)
	case d.stage == asked && !hasWaited && (d.isHidden || d.hasSentAll()): // One record may hold a whole visit.
		d.conclude(ways.Used)
	case d.stage == answered && d.isHidden && d.hasSentAll() && !hasWaited:
		d.conclude(ways.Used)
	case d.stage == answered && d.isHidden && now-d.answeredAt < giveUpTime:
		d.conclude(ways.Unclear)
	default:
		d.fail()
	}
}

// serverClosed follows the server's FIN. If that may answer a hidden DISCONNECT, the client's closing alert is still on
// its way, and decides.
func (d *dialogue) serverClosed(time.Duration) {
	if d.stage != answered || d.notices == 0 {
		d.fail()
	}
}

// fail ends a dialogue in which the client has not got in.
func (d *dialogue) fail() {
	switch {
	case !d.isServed, d.stage == silent:
		d.conclude(ways.Unserved)
	case d.stage == handshaking:
		d.conclude(ways.NoHandshake)
	default:
		d.conclude(ways.NoLogin)
	}
}
