package dialogue

import (
	"bytes"
	"encoding/binary"
	"errors"

	"sheaf/parsers"
	"sheaf/parsers/amqp"
	"sheaf/parsers/amqp10"
)

// This file parses the login of AMQP, which takes several round trips.

// amqpHeaderLength is the length of the protocol header.
const amqpHeaderLength = 8

func isAMQP(request []byte) bool {
	return len(request) >= amqpHeaderLength && bytes.HasPrefix(request, []byte("AMQP"))
}

// judgeAMQP reads the server's frames. Bytes that cannot be parsed count as an acceptance,
// like any answer in an unknown protocol.
func judgeAMQP(request, response []byte) reply {
	judgeFrame := judgeAMQP09Frame
	if bytes.HasSuffix(request[:amqpHeaderLength], []byte{1, 0, 0}) {
		judgeFrame = judgeAMQP10Frame
	}
	for len(response) > 0 {
		r, n, err := judgeFrame(response)
		switch {
		case errors.Is(err, parsers.ErrCut):
			return replyPending
		case err != nil:
			return replyAccepts
		case r != replyPending:
			return r
		}
		response = response[n:]
	}
	return replyPending
}

// judgeAMQP09Frame reads the frame of AMQP 0-9-1 at the start of b.
func judgeAMQP09Frame(b []byte) (_ reply, length int, _ error) {
	const (
		accessRefused = 403
		// The code 530 denies the user access to a virtual host.
		notAllowed = 530
	)
	frame, length, err := amqp.Parse(b)
	field, hasCode := frame.Field("reply-code")
	switch {
	case frame.Name == amqp.ConnectionOpenOK:
		return replyAccepts, length, err
	case frame.Name != amqp.ConnectionClose, !hasCode:
		return replyPending, length, err
	}
	if code := binary.BigEndian.Uint16(field.Bytes(b)); code == accessRefused || code == notAllowed {
		return replyDenies, length, err
	}
	return replyRejects, length, err
}

// judgeAMQP10Frame reads the frame of AMQP 1.0 at the start of b. A server that refuses a connection also sends an open
// frame first, so only a begin frame shows an acceptance.
func judgeAMQP10Frame(b []byte) (_ reply, length int, _ error) {
	const (
		saslOK   = "\x00"
		saslAuth = "\x01"
	)
	frame, length, err := amqp10.Parse(b)
	field, _ := frame.Field("code")
	switch code := string(field.Bytes(b)); {
	case frame.Name == amqp10.Begin:
		return replyAccepts, length, err
	case frame.Name == amqp10.SASLOutcome && code == saslAuth:
		return replyDenies, length, err
	case frame.Name == amqp10.SASLOutcome && code != saslOK, frame.Name == amqp10.Close:
		return replyRejects, length, err
	}
	return replyPending, length, err
}
