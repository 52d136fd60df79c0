//go:build linux

package simulate

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A verb is the kind of a pdu. The values are MQTT's packet types.
type verb byte

const (
	hello verb = 1 + iota
	welcome
	publish
	acknowledge // This and the next three are the replies of QoS 1 and 2.
	received
	release
	complete
	subscribe
	subscribed
	ping verb = 3 + iota
	pong
	bye
)

var verbNames = map[verb]string{
	hello: "hello", welcome: "welcome", publish: "message", acknowledge: "PUBACK", received: "PUBREC",
	release: "PUBREL", complete: "PUBCOMP", subscribe: "SUBSCRIBE", subscribed: "SUBACK",
	ping: "ping", pong: "pong", bye: "bye",
}

// A pdu is a protocol data unit that one end of a connection sends to the other, in any dialect.
type pdu struct {
	verb   verb
	seq    int // seq numbers the messages of a session. In a hello, it numbers the attempts.
	from   role
	client *visit
	// The remaining fields apply to messages.
	first   bool // first marks the first message of a connection.
	blocked bool // blocked marks a message that has waited for the reply to an earlier one.
	payload []byte
}

func (p *pdu) habits() *habits { return &p.client.Ends[p.from] }

// topic returns the topic of a message, with the given separator.
func (p *pdu) topic(separator string) string {
	if p.habits().Urgent {
		return "alarm" + separator + "fire"
	}
	return "plant" + separator + "level"
}

// A dialect is a protocol that is stored by its name.
type dialect struct{ protocol }

var dialects = []protocol{
	mqttDialect{}, mqttDialect{1}, mqttDialect{64}, mqttDialect{65}, mqttDialect{1000}, natsDialect{"_INBOX"}, natsDialect{"replies"}, opaqueDialect{},
}

func (d dialect) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d *dialect) UnmarshalText(name []byte) error {
	i := slices.IndexFunc(dialects, func(p protocol) bool { return p.String() == string(name) })
	if i < 0 {
		return fmt.Errorf("unknown dialect %q", name)
	}
	d.protocol = dialects[i]
	return nil
}

// A protocol encodes pdus. It needs no parser, because a receiver knows what the sender has written.
type protocol interface {
	fmt.Stringer
	port() uint16
	maxQoS() byte
	// greeting returns what a server says before the client's hello.
	greeting() string
	// encode returns the bytes of a pdu, or nil if the protocol lacks its verb. A message ends with
	// its payload, or nearly so. No two attempts have the same hello.
	encode(*pdu) []byte
}

// mqttDialect is MQTT 5 with the given topic alias, or MQTT 3.1.1 if that is zero.
type mqttDialect struct{ alias uint16 }

func (mqttDialect) port() uint16     { return 1883 }
func (mqttDialect) maxQoS() byte     { return 2 }
func (mqttDialect) greeting() string { return "" }

func (d mqttDialect) String() string {
	if d.alias == 0 {
		return "MQTT 3.1.1"
	}
	return fmt.Sprint("MQTT 5 with alias ", d.alias)
}

func isMQTT(d dialect) bool {
	_, ok := d.protocol.(mqttDialect)
	return ok
}

func isNATS(d dialect) bool {
	_, ok := d.protocol.(natsDialect)
	return ok
}

func twoBytes(n int) []byte      { return binary.BigEndian.AppendUint16(nil, uint16(n)) }
func mqttString(s string) []byte { return append(twoBytes(len(s)), s...) }

// properties returns a list of properties, which only MQTT 5 has.
func (d mqttDialect) properties(list ...byte) []byte {
	if d.alias == 0 {
		return nil
	}
	return append([]byte{byte(len(list))}, list...)
}

// These are the identifiers of two properties (MQTT 5.0 section 2.2.2.2).
const topicAliasMaximum, topicAlias = 0x22, 0x23

func (d mqttDialect) encode(p *pdu) []byte {
	first, id := byte(p.verb)<<4, twoBytes(1+p.seq)
	var body []byte
	switch p.verb {
	case hello:
		body = d.connect(p)
	case welcome:
		body = append([]byte{0, 0}, d.properties(topicAliasMaximum, 0xff, 0xff)...)
	case publish:
		topic, qos := p.topic("/"), p.habits().QoS
		if d.alias != 0 && !p.first {
			topic = ""
		}
		if qos == 0 {
			id = nil
		}
		first |= qos << 1
		body = slices.Concat(mqttString(topic), id, d.properties(topicAlias, byte(d.alias>>8), byte(d.alias)), p.payload)
	case subscribe:
		first, body = first|2, slices.Concat(id, d.properties(), mqttString("#"), []byte{2})
	case subscribed:
		body = slices.Concat(id, d.properties(), []byte{2})
	case release:
		first, body = first|2, id
	case acknowledge, received, complete:
		body = id
	}
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

func (d mqttDialect) connect(p *pdu) []byte {
	const flagUser, flagWill, flagClean = 0x80, 0x04, 0x02
	version, flags := byte(4), byte(flagUser|flagClean)
	if d.alias != 0 {
		version = 5
	}
	var will []byte
	if p.client.Will {
		flags |= flagWill
		will = slices.Concat(d.properties(), mqttString("state"), mqttString("offline"))
	}
	return slices.Concat(mqttString("MQTT"), []byte{version, flags}, twoBytes(int(p.client.Keepalive/sec)),
		d.properties(topicAliasMaximum, 0xff, 0xff), mqttString(fmt.Sprint("client", p.client.number)), will, mqttString(fmt.Sprintf("%05d", p.seq)))
}

// natsDialect is NATS. A message at QoS 1 is a request, whose reply goes to a subject below inbox.
type natsDialect struct{ inbox string }

func (natsDialect) port() uint16 { return 4222 }
func (natsDialect) maxQoS() byte { return 1 }
func (natsDialect) greeting() string {
	return "INFO {\"server_id\":\"hub\",\"max_payload\":1048576}\r\n"
}
func (d natsDialect) String() string { return "NATS with inbox " + d.inbox }

func (d natsDialect) encode(p *pdu) []byte {
	format, inbox := "PUB %s %s%d\r\n%s\r\n", fmt.Sprintf("%s.%d.%d", d.inbox, p.from, p.seq)
	if p.from == serverRole {
		format = "MSG %s 1 %s%d\r\n%s\r\n"
	}
	switch p.verb {
	case hello:
		return fmt.Appendf(nil, "CONNECT {\"name\":\"%05d\"}\r\nSUB %s.%d.* 1\r\nPING\r\n", p.seq, d.inbox, p.from)
	case ping:
		return []byte("PING\r\n")
	case welcome, pong:
		return []byte("PONG\r\n")
	case acknowledge:
		return fmt.Appendf(nil, format, fmt.Sprintf("%s.%d.%d", d.inbox, p.from.other(), p.seq), "", 2, "OK")
	case publish:
		replyTo := ""
		if p.habits().QoS > 0 {
			replyTo = inbox + " "
		}
		return fmt.Appendf(nil, format, p.topic("."), replyTo, len(p.payload), p.payload)
	}
	return nil
}

// opaqueDialect is a protocol that sheaf does not know, on the port of one that it does.
type opaqueDialect struct{}

func (opaqueDialect) port() uint16     { return 6379 }
func (opaqueDialect) maxQoS() byte     { return 2 }
func (opaqueDialect) greeting() string { return "" }
func (opaqueDialect) String() string   { return "opaque" }

func (opaqueDialect) encode(p *pdu) []byte {
	start := []byte{0, 0xfe, byte(p.verb)}
	if p.verb == hello && p.client.posesAsTLS() {
		start = []byte{0x16, 3, 1}
	}
	return slices.Concat(start, twoBytes(p.seq), p.payload)
}

// posesAsTLS reports whether a client's hello starts like a ClientHello, as that of every second opaque one does.
func (v *visit) posesAsTLS() bool {
	_, isOpaque := v.Dialect.protocol.(opaqueDialect)
	return isOpaque && v.number%2 == 1
}
