package mqtt

import "sheaf/parsers"

// A Name is a message's type, the control packet type of 2.1.2.
type Name uint8

// The control packet types.
const (
	CONNECT Name = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
	AUTH // version 5
)

var names = [16]string{
	"", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
}

// String returns the name as the standard writes it.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

// These select the per-flow counter from which the codec predicts a packet identifier. A sender's identifiers
// increase in sending order, and their acknowledgements return in the same order.
const (
	counterPublish   = 0
	counterAck       = 1
	counterSubscribe = 2
)

// traits gives each message type's batching class and the counter that predicts its packet identifier.
var traits = [16]struct {
	class   parsers.Class
	counter uint8
}{
	CONNECT:     {class: parsers.ClassUrgent},
	CONNACK:     {class: parsers.ClassUrgent},
	PUBLISH:     {counter: counterPublish},
	PUBACK:      {parsers.ClassAck, counterAck},
	PUBREC:      {parsers.ClassAck, counterAck},
	PUBREL:      {parsers.ClassAck, counterAck},
	PUBCOMP:     {parsers.ClassAck, counterAck},
	SUBSCRIBE:   {counter: counterSubscribe},
	SUBACK:      {counter: counterSubscribe},
	UNSUBSCRIBE: {counter: counterSubscribe},
	UNSUBACK:    {counter: counterSubscribe},
	PINGREQ:     {class: parsers.ClassPing},
	PINGRESP:    {class: parsers.ClassPong},
	DISCONNECT:  {class: parsers.ClassUrgent},
	AUTH:        {class: parsers.ClassUrgent},
}

// Protocol describes MQTT to a Registry. Port 8883, MQTT over TLS, applies only to decrypted records.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "mqtt",
		Ports:        []uint16{1883},
		SecurePorts:  []uint16{8883},
		MessageNames: names[:],
		Logins:       parsers.Logins{Has: parsers.LoginTypes(CONNECT, AUTH), Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
