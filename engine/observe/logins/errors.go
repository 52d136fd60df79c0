package logins

import (
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/parsers/amqp"
)

// This file follows the errors and goodbyes that a server of another protocol than MQTT sends after the login.

// These codes of a WebSocket's Close frame are no errors (RFC 6455 section 7.4.1, and the IANA's registry).
const (
	closeNormal    = 1000
	closeGoingAway = 1001
	closeRestart   = 1012
)

// closeInternalError is also the code with which some servers close the WebSocket of a client that has vanished.
const closeInternalError = 1011

// isComplaint reports whether a server's reason for closing a connection is a problem even if it occurs only once.
func isComplaint(why reply.Reason) bool {
	switch why.Protocol {
	case reply.MQTT:
		ordinary := [...]uint16{codeShuttingDown, codeKeepalive, codeTakenOver, codeAdministrative, codeMaximumConnectTime}
		return why.Code >= firstFailure && !slices.Contains(ordinary[:], why.Code)
	case reply.NATS:
		return why.Code != reply.NATSOther
	case reply.AMQP09:
		return why.Code != reply.AMQPSuccess && why.Code != reply.AMQPForced
	case reply.WebSocket:
		return why.Code != closeNormal && why.Code != closeGoingAway && why.Code != closeRestart
	}
	return false
}

// isDenial reports whether a reason refuses one request of a client that has been let in.
func isDenial(why reply.Reason) bool {
	return why.Protocol == reply.NATS &&
		(why.Code == reply.NATSPublishDenied || why.Code == reply.NATSSubscriptionDenied)
}

// readEnd follows the first piece of a server's message that has roleEnd.
func (t *Table) readEnd(now time.Duration, c *conn, m *piece) {
	switch {
	case c.login.isUnobserved(): // The message may be the refusal of a login that was not seen.
		c.fromServer.hasMessages = false
		c.login = loginFailed
	case m.Protocol == t.protocols.webSocket:
		t.readCloseFrame(now, c, reply.CloseReason(m.body()))
	case c.login != loginAccepted:
	case m.Protocol == t.protocols.stomp:
		c.client.deny(c, Denial{Reason: reply.Reason{Protocol: reply.STOMP}, At: now})
	case m.Protocol == t.protocols.nats:
		t.readNATSError(now, c, m)
	case m.Protocol == t.protocols.amqp:
		t.readAMQPClose(now, c, m)
	}
}

// readCloseFrame follows the end of a WebSocket. Programs that log in with their own messages refuse a client with a
// Close frame right after the upgrade.
func (t *Table) readCloseFrame(now time.Duration, c *conn, why reply.Reason) {
	t.checkAnswer(now, c)
	switch {
	case c.closing != stillOpen: // The frame may repeat the client's code.
	case !isComplaint(why) && (c.login == loginAccepted || c.login == loginOpened):
		c.closing = closedByServer
		c.closedAt = now
		if c.login == loginOpened { // A message that could not be read may have been a refusal.
			t.stopReading(c)
			t.settle(now, c, Unseen)
			c.login = loginFailed // The messages so far must not count as a proof.
		}
	case isComplaint(why) && c.login != loginAccepted && c.login != loginFailed:
		t.refuse(now, c, why)
	default:
		t.serverLeaves(now, c, why)
	}
}

func (t *Table) readNATSError(now time.Duration, c *conn, m *piece) {
	switch r, _ := reply.NATS.Next(m.content()); {
	case isDenial(r.Reason):
		c.client.deny(c, Denial{IsSubscription: r.Reason.Code == reply.NATSSubscriptionDenied, Reason: r.Reason, At: now})
	case isComplaint(r.Reason):
		t.serverLeaves(now, c, r.Reason)
	}
}

// readAMQPClose follows the close of a connection or a channel. Clients provoke other errors of a channel on purpose,
// for example to find out whether a queue exists.
func (t *Table) readAMQPClose(now time.Duration, c *conn, m *piece) {
	switch r, _ := reply.AMQP09.Next(m.content()); {
	case amqp.Name(m.Name) == amqp.ConnectionClose:
		t.serverLeaves(now, c, r.Reason)
	case r.Reason.Code == reply.AMQPAccessRefused:
		c.client.deny(c, Denial{Reason: r.Reason, At: now})
	}
}
