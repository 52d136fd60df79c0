package health

import (
	"fmt"

	"sheaf/engine/observe/reply"
	"sheaf/engine/status/waycount"
)

// This file puts the servers' reasons into words. Those of MQTT are in reasoncodes.go.

// An explanation is the meaning of a code, and its fix. An empty fix stands for that of a missing authorization.
type explanation struct{ meaning, fix string }

const (
	fixServer = "check the server's load and limits; " + fixReadLog
	fixURL    = "correct the URL in the client"
)

var explanations = map[reply.Protocol]map[uint16]explanation{
	reply.NATS: {
		reply.NATSOther:              {"it sent an error", fixReadLog},
		reply.NATSAuthorization:      {"authorization violation", ""},
		reply.NATSExpired:            {"the credentials have expired or were revoked", "give the client new credentials"},
		reply.NATSPublishDenied:      {"permissions violation", ""},
		reply.NATSSubscriptionDenied: {"permissions violation", ""},
		reply.NATSTimeout:            {"authentication timeout", "raise the timeout in the server's authorization block"},
		reply.NATSFull:               {"maximum connections exceeded", fixServer},
		reply.NATSNeedsTLS:           {"TLS is required", fixUseTLS},
		reply.NATSMaxPayload:         {"maximum payload violation", "send smaller messages, or raise the server's max_payload"},
		reply.NATSSlowConsumer:       {"slow consumer", "send less to the client, or raise the server's max_pending and write_deadline"},
	},
	reply.AMQP09: {
		reply.AMQPForced:        {"connection forced", "find out why the broker closes connections; " + fixReadLog},
		reply.AMQPAccessRefused: {"access refused", ""},
		reply.AMQPNotAllowed: {
			"not allowed", "check the virtual host, and the user's permissions and limits there; " + fixReadLog,
		},
	},
	reply.AMQP10: {
		0:              {"it closed the connection during the login", fixReadLog},
		reply.SASLAuth: {"authentication failed", ""},
	},
	reply.STOMP: {
		0: {"it sent an ERROR frame", ""},
	},
	reply.WebSocket: {
		400:  {"Bad Request", "check whether that port expects TLS or a client certificate, and the client's URL and subprotocol"},
		401:  {"Unauthorized", ""},
		403:  {"Forbidden", waycount.AdmitAddress + "; otherwise check the client's credentials and origin"},
		404:  {"Not Found", fixURL},
		429:  {"Too Many Requests", fixServer},
		502:  {"Bad Gateway", "start the server behind the proxy"},
		503:  {"Service Unavailable", fixServer},
		504:  {"Gateway Timeout", "check the server behind the proxy"},
		1008: {"policy violation", ""},
		1009: {"message too big", "send smaller messages, or raise the server's limit"},
		1011: {"internal error or keepalive timeout", fixReadLog},
		1013: {"try again later", fixServer},
	},
}

// explain returns the meaning of a server's reason, and the fix. What a client is not authorized to do depends on its
// request, so the caller supplies that fix.
func explain(why reply.Reason, fixAuthorization string) (string, remedy) {
	if why.Protocol == reply.MQTT {
		return explainCode(uint8(why.Code), fixAuthorization)
	}

	e, isKnown := explanations[why.Protocol][why.Code]
	switch {
	case !isKnown && why.IsHTTP() && why.Code < 300:
		e.fix = fixURL + ", and check that any proxy passes the headers Upgrade and Connection on"
	case !isKnown:
		e.fix = fixReadLog
	case why.Protocol == reply.STOMP: // The frame has no code that shows its cause.
		e.fix = fixAuthorization + "; " + fixReadLog
	case e.fix == "":
		e.fix = fixAuthorization
	}

	switch code := nameCode(why); {
	case code == "":
		return e.meaning, plain(e.fix)
	case !isKnown:
		return code, plain(e.fix)
	default:
		return fmt.Sprintf("%s (%s)", e.meaning, code), plain(e.fix)
	}
}

// nameCode returns a code as the protocol's specification calls it, or "" if the protocol has none.
func nameCode(why reply.Reason) string {
	switch {
	case why.IsHTTP():
		return fmt.Sprint("HTTP status ", why.Code)
	case why.Protocol == reply.WebSocket:
		return fmt.Sprint("WebSocket close code ", why.Code)
	case why.Protocol == reply.AMQP09:
		return fmt.Sprint("reply code ", why.Code)
	case why.Protocol == reply.AMQP10 && why.Code != 0:
		return fmt.Sprint("SASL code ", why.Code)
	}
	return ""
}
