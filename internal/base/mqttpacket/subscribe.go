package mqttpacket

import "encoding/binary"

// NoLocal is the subscription option with which a client does not get its own messages back (section 3.8.3.1).
const NoLocal = 0x04

// A Subscribe is a SUBSCRIBE of MQTT 5 with one filter, as a bridge of mosquitto sends it (section 3.8).
type Subscribe struct {
	ID     uint16
	Filter string
	// Options points into the parsed body.
	Options *uint8
}

// ParseSubscribe parses the body of a SUBSCRIBE. It returns [ErrMalformed] for one with several filters too.
func ParseSubscribe(body []byte) (Subscribe, error) {
	if len(body) < 2 {
		return Subscribe{}, ErrMalformed
	}
	_, n, err := ParseProperties(body[2:])
	rest := body[2+n:]
	end := stringLen(rest)
	if err != nil || end == 0 || len(rest) != end+1 {
		return Subscribe{}, ErrMalformed
	}
	return Subscribe{binary.BigEndian.Uint16(body), string(rest[2:end]), &rest[end]}, nil
}
