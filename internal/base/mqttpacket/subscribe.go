package mqttpacket

import "encoding/binary"

// NoLocal is the subscription option with which a client does not get its own messages back (section 3.8.3.1).
const NoLocal = 0x04

// A Subscribe is a SUBSCRIBE or an UNSUBSCRIBE of MQTT 5 with one filter, as a bridge of mosquitto
// sends it (sections 3.8 and 3.10).
type Subscribe struct {
	ID     uint16
	Filter string
	// Options points into the parsed body. It is nil in an UNSUBSCRIBE.
	Options *uint8
}

// ParseSubscribe parses the body of either type. It returns [ErrMalformed] for one with several filters too.
func ParseSubscribe(t Type, body []byte) (Subscribe, error) {
	if len(body) < 2 {
		return Subscribe{}, ErrMalformed
	}
	_, n, err := ParseProperties(body[2:])
	rest := body[2+n:]
	end := stringLen(rest)
	if err != nil || end == 0 {
		return Subscribe{}, ErrMalformed
	}
	s := Subscribe{ID: binary.BigEndian.Uint16(body), Filter: string(rest[2:end])}
	switch {
	case t == SUBSCRIBE && len(rest) == end+1:
		s.Options = &rest[end]
	case t != UNSUBSCRIBE || len(rest) != end:
		return Subscribe{}, ErrMalformed
	}
	return s, nil
}
