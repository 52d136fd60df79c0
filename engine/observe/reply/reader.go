package reply

import (
	"bytes"
	"slices"
)

const (
	// maxOpening is how many of a client's first bytes identify its protocol.
	maxOpening = 16
	// MaxMessage limits the bytes that are kept of an incomplete message, and MaxLogin those that are read in all.
	// A login that exceeds either is Unreadable.
	MaxMessage = 8 << 10
	MaxLogin   = 64 << 10
)

// A Stage says how far a login has come.
type Stage uint8

// These are the stages. Those from Admitted on are final.
const (
	Silent  Stage = iota // The client has not begun a login that can be read.
	Waiting              // The login has begun, and the server owes no answer.
	Asked                // The server owes an answer.
	// Opened means that the server has opened a WebSocket or a connection of AMQP 1.0, and owes no answer. The client
	// may still log in inside the WebSocket, and the server may still refuse it.
	Opened
	Admitted
	Refused
	Mismatched // The server has answered in another protocol.
	Unreadable // The login has another protocol, or is too long.
)

// IsFinal reports whether further bytes can change nothing.
func (s Stage) IsFinal() bool { return s >= Admitted }

// A Reader follows one login. It takes the plaintext of both hosts in order, however that is split. Once
// [Reader.IsFramed] reports true, it takes the content of the WebSocket's messages instead. The zero value is ready.
type Reader struct {
	stage    Stage
	protocol Protocol // protocol is that of the client's bytes, inside the WebSocket if there is one.
	reason   Reason
	// isFramed is set once the server has opened a WebSocket. mayBeCompressed then says whether it allows compression.
	isFramed, mayBeCompressed bool
	// isGreeted is set if a server of NATS has spoken first. hasReply is set once the server has sent a whole message
	// of the client's protocol.
	isGreeted, hasReply bool
	read                int
	// request and response are owned. They have the bytes that cannot be judged yet.
	request, response []byte
}

// Stage returns how far the login has come.
func (r *Reader) Stage() Stage { return r.stage }

// Protocol returns the protocol in which the client logs in.
func (r *Reader) Protocol() Protocol { return r.protocol }

// Reason returns why the login is Refused.
func (r *Reader) Reason() Reason { return r.reason }

// IsFramed reports whether the server has opened a WebSocket.
func (r *Reader) IsFramed() bool { return r.isFramed }

// Held returns the bytes that the buffers occupy.
func (r *Reader) Held() int { return cap(r.request) + cap(r.response) }

// Client takes the client's next bytes, which are borrowed for the call.
func (r *Reader) Client(b []byte) {
	if !r.count(b) {
		return
	}
	if r.protocol == Unknown {
		b = r.identify(b)
	}

	switch r.protocol {
	case Unknown:
	case WebSocket:
		r.followUpgrade(b)
	case NATS:
		r.findPing(b)
	case AMQP09, AMQP10: // Each of the client's steps has an answer, until the connection is open.
		if r.stage != Opened {
			r.stage = Asked
		}
	default:
		r.stage = Asked
	}
}

// count reports whether some bytes are to be read.
func (r *Reader) count(b []byte) bool {
	r.read += len(b)
	if r.read > MaxLogin && !r.stage.IsFinal() {
		r.finish(Unreadable)
	}
	return len(b) > 0 && !r.stage.IsFinal()
}

// identify looks for the client's protocol. Once it is found, identify returns all of the client's bytes so far.
func (r *Reader) identify(b []byte) []byte {
	if len(r.request) > 0 {
		b = slices.Concat(r.request, b)
	}
	r.request = nil

	p := ProtocolOf(b[:min(len(b), maxOpening)])
	// Of the compressed logins, only that of STOMP is read. It needs just the first message of each host.
	if p == Unknown && r.mayBeCompressed && len(b) >= maxOpening && isSTOMP(inflate(b, maxOpening)) {
		p = STOMP
	}
	switch {
	case p == Unknown && len(b) < maxOpening:
		r.request = bytes.Clone(b)
	case p == Unknown, p == WebSocket && r.isFramed:
		r.finish(Unreadable)
	default:
		r.protocol = p
		r.stage = Waiting
	}
	return b
}

// followUpgrade finds out whether a GET request opens a WebSocket.
func (r *Reader) followUpgrade(b []byte) {
	if r.stage == Asked {
		return
	}
	r.request = append(r.request, b...)

	switch isUpgrade, isComplete := checkUpgrade(r.request[:min(len(r.request), MaxMessage)]); {
	case isUpgrade:
		r.stage = Asked
		r.request = nil
	case isComplete, len(r.request) >= MaxMessage:
		r.finish(Unreadable)
	}
}

// findPing looks for the PING with which a client of NATS makes the server confirm its login.
func (r *Reader) findPing(b []byte) {
	const ping = "\nPING"
	seen := slices.Concat(r.request, b)
	if bytes.Contains(seen, []byte(ping)) {
		r.stage = Asked
	}
	r.request = bytes.Clone(seen[max(len(seen)-len(ping)+1, 0):])
}

// Server takes the server's next bytes, which are borrowed for the call.
func (r *Reader) Server(b []byte) {
	if !r.count(b) {
		return
	}
	p := r.protocol
	switch {
	case p == Unknown && (r.isGreeted || IsNATSGreeting(b)):
		r.isGreeted = true
		p = NATS
	case p == Unknown:
		return
	case p == WebSocket && r.stage != Asked: // The request is incomplete, and may be an ordinary one.
		r.finish(Unreadable)
		return
	}

	if r.isFramed && r.stage == Asked { // The answer is no longer due, although a compressed one cannot be read.
		r.stage = Waiting
	}

	if p == STOMP && r.mayBeCompressed && len(r.response) == 0 {
		if reply := nextSTOMP(inflate(b, MaxMessage)); reply.Kind == Accepts || reply.IsRefusal() {
			r.apply(reply)
			return
		}
	}

	rest := append(r.response, b...)
	r.response = nil
	for !r.stage.IsFinal() && len(rest) > 0 {
		reply, n := p.Next(rest[:min(len(rest), MaxMessage)])
		if reply.Kind == Pending && n == 0 {
			r.keep(rest)
			return
		}
		r.apply(reply)
		if p == WebSocket { // The caller passes the frames that follow without their headers.
			r.mayBeCompressed = allowsCompression(rest[:n])
			return
		}
		rest = rest[n:]
	}
}

// keep buffers the start of the server's next message.
func (r *Reader) keep(b []byte) {
	if len(b) >= MaxMessage {
		r.finish(Unreadable)
		return
	}
	r.response = b
}

// apply follows one of the server's messages.
func (r *Reader) apply(reply Reply) {
	isAMQP := r.protocol == AMQP09 || r.protocol == AMQP10
	switch {
	case r.protocol == Unknown && reply.Reason != Reason{NATS, NATSFull}: // A silent client has asked for nothing.
	case reply.Kind == Accepts:
		r.finish(Admitted)
	case reply.IsRefusal():
		r.reason = reply.Reason
		r.finish(Refused)
	case reply.Kind == Foreign && (r.hasReply || r.isFramed): // TLS may begin, or the frames may be compressed.
		r.finish(Unreadable)
	case reply.Kind == Foreign:
		r.finish(Mismatched)
	case reply.Kind == Opens && r.protocol == WebSocket:
		*r = Reader{stage: Opened, isFramed: true, read: r.read}
	case reply.Kind == Opens:
		r.stage = Opened
		r.hasReply = true
	case isAMQP && r.stage != Opened:
		r.stage = Waiting
		r.hasReply = true
	}
}

func (r *Reader) finish(s Stage) {
	r.stage = s
	r.request = nil
	r.response = nil
}
