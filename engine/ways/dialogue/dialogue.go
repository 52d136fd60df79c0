package dialogue

import (
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/engine/ways"
	"sheaf/parsers/tls"
)

const (
	// A client that stays connected for stayTime after the server's answer has logged in. If the answer is encrypted,
	// the client must stay for encryptedStayTime, which is longer than clients wait for an answer.
	stayTime          = 10 * time.Second
	encryptedStayTime = 2 * time.Minute
	// A client that leaves giveUpTime or longer after its login has waited for an answer.
	giveUpTime = 2 * time.Second
)

// A stage says how far a dialogue has come. The package comment has the diagram.
type stage uint8

const (
	silent stage = iota
	handshaking
	greeted
	asked
	answered
	// presumed is the stage of a client that counts as logged in, unless the server's reply is a refusal.
	presumed
	judged
)

// A dialogue follows one connection. It has no clock, and its zero value is a new connection.
type dialogue struct {
	stage   stage
	outcome ways.Outcome // outcome is final in the stage judged.
	// isServed is set once the client has been sent a byte.
	isServed bool
	// hasLeft is set if the client has ended its connection, and hasGivenUp if it has waited for the server before that.
	hasLeft, hasGivenUp bool

	// isEncrypted is set if the bytes are TLS records. The field records then parses the client's record headers.
	isEncrypted bool
	records     recordScanner

	// hasShortAnswer is set if a record in the server's answer to the login has a length that fits a refusal.
	hasShortAnswer bool

	// isForbidden is set if the server has answered a WebSocket upgrade with the status 403.
	isForbidden bool

	witness witness

	login login
	// frames is nil unless the server has opened a WebSocket. The field login then has the content of its frames.
	frames *webSocket
	// mayHaveLeft is set once the client has sent a record that may be a goodbye.
	mayHaveLeft bool
	// lastLength is the length of the client's latest record after the answer, or zero.
	// changes counts how often the length of those records has changed.
	lastLength, changes int

	// askedAt is when the client sent its login, or in the stage greeted, when the TLS handshake ended.
	// answeredAt is when the server answered, and spokeAt is when the client last sent bytes.
	askedAt, answeredAt, spokeAt time.Duration
	// presumedAt is when the stage presumed began.
	presumedAt time.Duration
}

func (d *dialogue) conclude(o ways.Outcome) {
	if d.stage != judged {
		d.stage = judged
		d.outcome = o
		d.login.release()
		d.frames = nil
	}
}

func (d *dialogue) presume(now time.Duration) {
	if d.stage != presumed {
		d.stage = presumed
		d.presumedAt = now
	}
}

// decrypt records that a gateway has completed the client's handshake. The bytes are plaintext from now on.
func (d *dialogue) decrypt(now time.Duration) {
	if d.stage != judged {
		*d = dialogue{stage: greeted, isServed: true, spokeAt: now, askedAt: now}
	}
}

// clientSent processes bytes from the client, which are borrowed for the call.
func (d *dialogue) clientSent(now time.Duration, b []byte) {
	d.spokeAt = now
	if d.stage == silent && tls.Name(b[0]) == tls.Handshake {
		d.stage = handshaking
		d.isEncrypted = true
		d.login.release()
	}
	switch {
	case d.stage == judged:
	case d.isEncrypted:
		for r := range d.records.scan(b) {
			d.followRecord(now, r)
		}
	case d.frames != nil:
		d.followClientFrames(now, b)
	case d.stage == answered:
		d.conclude(ways.Used)
	case d.stage != presumed:
		d.followLogin(now, b)
	}
}

func (d *dialogue) followLogin(now time.Duration, b []byte) {
	if d.stage != asked {
		d.stage = asked
		d.askedAt = now
	}
	d.login.addRequest(b)
}

// followRecord processes one of the client's TLS records.
func (d *dialogue) followRecord(now time.Duration, r record) {
	switch {
	case d.stage == handshaking && r.kind == recordFinished:
		d.stage = greeted
		d.askedAt = now
	case d.stage == handshaking, d.stage == judged, r.kind == recordOther:
	case d.stage == answered:
		d.witnessReaction(r.length)
		d.followReaction(r.length)
	case r.kind == recordNotice:
		d.mayHaveLeft = true
	case d.stage == greeted:
		d.stage = asked
		d.askedAt = now
	}
}

// followReaction processes a record with which the client reacts to an encrypted answer.
// A client that has not got in also sends some, namely its alerts and perhaps a DISCONNECT.
// However the client pads its records, those goodbyes have about the same length, and are no longer than its Finished.
// Only other records therefore show that the client uses the connection.
func (d *dialogue) followReaction(length int) {
	const slack = 2 // A DISCONNECT of MQTT 5 can be that much longer than an alert.
	if d.lastLength != 0 && max(length-d.lastLength, d.lastLength-length) > slack {
		d.changes++
	}
	d.lastLength = length
	d.mayHaveLeft = true
	changesOfGoodbye := 0
	if d.records.isAMQP { // The client confirms a refusal with Connection.CloseOk.
		changesOfGoodbye = 1
	}
	if length > d.records.finished || d.changes > changesOfGoodbye {
		d.conclude(ways.Used)
	}
}

// serverSent processes bytes that are sent to the client, which are borrowed for the call.
func (d *dialogue) serverSent(now time.Duration, b []byte) {
	d.isServed = true
	if d.isEncrypted {
		d.witnessAnswer(b)
	}
	switch {
	case d.isEncrypted && d.stage == asked:
		d.stage = answered
		d.answeredAt = now
		d.hasShortAnswer = hasShortMessage(b)
	case d.isEncrypted && d.stage == answered:
		d.hasShortAnswer = d.hasShortAnswer || hasShortMessage(b)
	case d.frames != nil:
		d.followServerFrames(now, b)
	case !d.isEncrypted && (d.stage <= asked || d.stage == presumed):
		d.followReply(now, b)
	}
}

func (d *dialogue) followReply(now time.Duration, b []byte) {
	r := d.login.addResponse(b)
	if r.Reason.IsHTTP() {
		d.witnessRefusal(len(b))
		d.isForbidden = r.Reason == reply.Forbidden
	}

	switch {
	case r.Kind == reply.Pending:
	case r.Kind == reply.Denies:
		d.witnessRefusal(len(b))
		d.conclude(ways.Denied)
	// After an HTTP status, the client may still repeat its request with credentials, so that counts as an answer.
	case r.Kind == reply.Rejects && !r.Reason.IsHTTP():
		d.witnessRefusal(len(b))
		d.conclude(ways.NoLogin)
	case r.Kind == reply.Opens && d.stage == asked:
		d.openWebSocket(now)
	case d.stage != presumed && !d.login.isWholeSession():
		d.stage = answered
		d.answeredAt = now
		d.login.release()
	default:
		d.conclude(ways.Used)
	}
}

// deadline returns when the client will have stayed connected for long enough to count as logged in. It is valid in the
// stages answered and presumed.
func (d *dialogue) deadline() time.Duration {
	switch {
	case d.stage == presumed:
		return d.presumedAt + stayTime
	case d.isEncrypted:
		return d.answeredAt + encryptedStayTime
	}
	return d.answeredAt + stayTime
}

// clientEnded processes the client's FIN or reset.
func (d *dialogue) clientEnded(now time.Duration) {
	if d.hasLeft { // A gateway that terminates TLS reports the closing alert too.
		return
	}
	d.hasLeft = true

	hasWaited := now-d.askedAt >= giveUpTime
	d.hasGivenUp = now-d.spokeAt >= giveUpTime || (hasWaited && d.stage >= asked)
	switch {
	case d.stage == presumed:
	case d.stage == greeted && !hasWaited && len(d.login.response) == 0 && !d.records.isAMQP:
		d.conclude(ways.Unused)
	case d.stage == asked && d.login.kind == GreetingOpaque: // The server may never answer.
		d.presume(now)
	case d.stage == asked && !hasWaited && !d.isEncrypted && d.login.isWholeSession():
		d.presume(now)
	case d.isEncrypted && d.stage >= asked && now-max(d.askedAt, d.answeredAt) < giveUpTime:
		d.conclude(ways.Unclear)
	case d.stage == answered && !d.isEncrypted:
		d.witness.settle(SignAccepted)
		d.fail()
	default:
		d.fail()
	}
}

// serverClosed processes the server's FIN. If the FIN may be the response to an encrypted DISCONNECT,
// the client's closing alert is still on its way, so the outcome is left open until the client ends the connection.
func (d *dialogue) serverClosed(now time.Duration) {
	if d.stage != answered || !d.mayHaveLeft {
		d.serverEnded(now)
	}
}

// serverEnded processes an end of the connection that the client has not caused. A server that closes the connection
// soon after a short answer has refused the login.
func (d *dialogue) serverEnded(now time.Duration) {
	if d.stage == presumed && !d.awaitsAdmission() {
		if d.login.isUnanswered() {
			d.witness.settle(SignUnanswered)
		}
		d.conclude(ways.Used)
	}
	if d.stage != judged && !d.mayHaveLeft {
		d.witness.settle(SignRefused)
	}
	if d.hasShortAnswer && now-d.answeredAt < giveUpTime {
		d.conclude(ways.Denied)
	}
	d.fail()
}

// awaitsAdmission reports whether the client is still connected, and cannot finish its work without the server's reply.
func (d *dialogue) awaitsAdmission() bool {
	return !d.hasLeft && d.login.kind != GreetingNone && !d.login.isWholeSession()
}

// fail ends a dialogue in which the client has not logged in.
func (d *dialogue) fail() {
	switch {
	case !d.isServed, d.stage == silent:
		d.conclude(ways.Unserved)
	case d.stage == handshaking:
		d.conclude(ways.NoHandshake)
	case d.isForbidden:
		d.conclude(ways.Forbidden)
	default:
		d.conclude(ways.NoLogin)
	}
}
