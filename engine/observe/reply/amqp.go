package reply

import (
	"bytes"
	"encoding/binary"
	"errors"

	"sheaf/parsers"
	"sheaf/parsers/amqp"
	"sheaf/parsers/amqp10"
)

// This file reads the login of AMQP, which takes several round trips.

// AMQPHeaderLength is the length of the protocol header.
const AMQPHeaderLength = 8

// These are reply codes of AMQP 0-9-1.
const (
	AMQPSuccess = 200
	// AMQPForced means that an operator has closed the connection, or stops the server.
	AMQPForced        = 320
	AMQPAccessRefused = 403
	// AMQPNotAllowed denies the user access to a virtual host.
	AMQPNotAllowed = 530
)

// SASLAuth is the code with which AMQP 1.0 refuses a client's credentials (section 5.3.3.6).
const SASLAuth = 1

// amqpVersionOf returns the version that a protocol header names, or Unknown if the request begins with none.
func amqpVersionOf(request []byte) Protocol {
	switch {
	case len(request) < AMQPHeaderLength, !bytes.HasPrefix(request, []byte("AMQP")):
		return Unknown
	case bytes.HasSuffix(request[:AMQPHeaderLength], []byte{1, 0, 0}):
		return AMQP10
	}
	return AMQP09
}

// unparsed returns the reply for the error of a parser.
func unparsed(err error) Reply {
	if errors.Is(err, parsers.ErrCut) {
		return Reply{}
	}
	return Reply{Kind: Foreign}
}

// nextAMQP09 reads a frame of AMQP 0-9-1. A channel exists only after the login, and its close is a refusal too.
func nextAMQP09(b []byte) (_ Reply, n int) {
	frame, n, err := amqp.Parse(b)
	field, hasCode := frame.Field("reply-code")
	isClose := frame.Name == amqp.ConnectionClose || frame.Name == amqp.ChannelClose
	switch {
	case err != nil:
		return unparsed(err), 0
	case frame.Name == amqp.ConnectionOpenOK:
		return Reply{Kind: Accepts}, n
	case !isClose, !hasCode:
		return Reply{}, n
	}

	reason := Reason{AMQP09, binary.BigEndian.Uint16(field.Bytes(b))}
	if reason.Code == AMQPAccessRefused || reason.Code == AMQPNotAllowed {
		return Reply{Denies, reason}, n
	}
	return Reply{Rejects, reason}, n
}

// nextAMQP10 reads a frame of AMQP 1.0. A server that refuses a connection also sends an open frame first, so only a
// begin frame shows an acceptance.
func nextAMQP10(b []byte) (_ Reply, n int) {
	frame, n, err := amqp10.Parse(b)
	if err != nil {
		return unparsed(err), 0
	}

	switch frame.Name {
	case amqp10.Open:
		return Reply{Kind: Opens}, n
	case amqp10.Begin:
		return Reply{Kind: Accepts}, n
	case amqp10.Close:
		return Reply{Rejects, Reason{Protocol: AMQP10}}, n
	case amqp10.SASLOutcome:
		field, _ := frame.Field("code")
		return judgeSASL(field.Bytes(b)), n
	}
	return Reply{}, n
}

func judgeSASL(code []byte) Reply {
	switch {
	case len(code) != 1:
		return Reply{Rejects, Reason{Protocol: AMQP10}}
	case code[0] == 0:
		return Reply{}
	case code[0] == SASLAuth:
		return Reply{Denies, Reason{AMQP10, SASLAuth}}
	}
	return Reply{Rejects, Reason{AMQP10, uint16(code[0])}}
}
