package resp

import "sheaf/parsers"

// A Name is a message's type.
type Name uint8

// These are the message types. Commands are in upper case and pushes in lower case. Other replies are named after
// their RESP type.
const (
	COMMAND Name = iota + 1 // any command that is not listed here
	PUBLISH
	SPUBLISH
	SUBSCRIBE
	PSUBSCRIBE
	SSUBSCRIBE
	UNSUBSCRIBE
	PUNSUBSCRIBE
	SUNSUBSCRIBE
	XADD
	XREAD
	XREADGROUP
	XACK
	PING
	HELLO
	AUTH
	QUIT
	RESET
	Empty // an empty inline command

	Msg
	PMsg
	SMsg
	Subscribed
	PSubscribed
	SSubscribed
	Unsubscribed
	PUnsubscribed
	SUnsubscribed
	Push // any push that is not listed here

	OK
	Pong
	Status // +
	Failed // - and !
	Integer
	Bulk
	Null
	Boolean
	Double
	BigNumber
	Verbatim
	Array
	Map
	Set
	Attribute
	Stream // a reply to XREAD or XREADGROUP
)

var names = [...]string{
	"", "COMMAND", "PUBLISH", "SPUBLISH", "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE",
	"PUNSUBSCRIBE", "SUNSUBSCRIBE", "XADD", "XREAD", "XREADGROUP",
	"XACK", "PING", "HELLO", "AUTH", "QUIT", "RESET", "EMPTY",
	"message", "pmessage", "smessage", "subscribe", "psubscribe", "ssubscribe", "unsubscribe",
	"punsubscribe", "sunsubscribe", "push",
	"+OK", "+PONG", "Status", "Error", "Integer", "Bulk", "Null", "Boolean", "Double", "Big number",
	"Verbatim", "Array", "Map", "Set", "Attribute", "Stream",
}

// String returns the name.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

// ofConnection reports whether n is a connection-level command, such as PING or AUTH. These have no topic.
func (n Name) ofConnection() bool { return n >= PING && n <= RESET }

// classes gives each message type's batching class.
var classes = [64]parsers.Class{
	PING: parsers.ClassPing, HELLO: parsers.ClassUrgent, AUTH: parsers.ClassUrgent, QUIT: parsers.ClassUrgent,
	RESET: parsers.ClassUrgent, Empty: parsers.ClassUrgent, Pong: parsers.ClassPong,
	Failed:  parsers.ClassUrgent,
	XACK:    parsers.ClassAck,
	OK:      parsers.ClassAck,
	Integer: parsers.ClassAck, // usually the reply to a PUBLISH
}

// A side identifies the sender of a flow.
type side uint8

const (
	unknown side = iota
	client
	server
)

// These select the per-flow counter from which the codec predicts the subscription count and the consumer name.
const (
	counterSubscriptions = 0
	textConsumer         = 1
)

// Protocol describes RESP to a Registry, under the name "redis".
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "redis",
		Ports:        []uint16{6379},
		SecurePorts:  []uint16{6380},
		MessageNames: names[:],
		Logins:       parsers.Logins{Has: parsers.LoginTypes(AUTH, HELLO), Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
