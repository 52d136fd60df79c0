//go:build linux

package simulate

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"
)

// This file has the bytes of the protocols whose keepalives a gateway repeats. It follows their specifications, and
// shares no code with the gateway.

// A beatProtocol encodes what the hosts of one protocol send. It needs no parser, because a receiver knows what the
// sender has written, apart from the beats and their answers.
type beatProtocol struct {
	port uint16
	// login returns the turns of the handshake, of which the client has the first. A turn may be empty.
	login func(l beatLogin) []string
	// message returns the units of a message, between which the specification allows a beat.
	message func(m beatMessage) []string
	reply   func(m beatMessage) string // reply returns the receiver's confirmation of m.
	beat    string                     // beat is empty if the protocol has none.
	answer  string                     // answer is empty if a beat needs none.
	bye     string
	// isBarrier is set if an answer tells the sender of the beat that its earlier messages have arrived.
	isBarrier bool
	// opcode is that of the WebSocket frames that carry the protocol, or zero without WebSocket.
	opcode byte
}

// A beatLogin is what the hosts agree on in their handshake.
type beatLogin struct {
	interval time.Duration
	timers   [2]hostTimers
	confirms bool // confirms is set if the server confirms the client's messages.
}

// A beatMessage is a message of a client or a server.
type beatMessage struct {
	from        role
	seq         int
	isConfirmed bool
	inFragments bool // inFragments gives a message of AMQP 1.0 two transfers.
	payload     string
}

// inWebSocket returns the protocol inside WebSocket frames.
func (p beatProtocol) inWebSocket(port uint16, opcode byte) *beatProtocol {
	p.port = port
	p.opcode = opcode
	return &p
}

func uint16Text(n int) string     { return string(twoBytes(n)) }
func uint32Text(n int) string     { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }
func uint64Text(n int) string     { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }
func uint8Text(n int) string      { return string([]byte{byte(n)}) }
func shortString(s string) string { return uint8Text(len(s)) + s }
func longString(s string) string  { return uint32Text(len(s)) + s }

// amqpFrame returns a frame of AMQP 0-9-1 (section 4.2.3).
func amqpFrame(frameType, channel int, payload string) string {
	return uint8Text(frameType) + uint16Text(channel) + longString(payload) + "\xce"
}

func amqpMethod(channel, class, method int, arguments ...string) string {
	return amqpFrame(1, channel, uint16Text(class)+uint16Text(method)+strings.Join(arguments, ""))
}

var amqpProtocol = &beatProtocol{
	port: 5672,
	beat: amqpFrame(8, 0, ""),
	bye:  amqpMethod(0, 10, 50, uint16Text(200), shortString("bye"), uint32Text(0)),
	login: func(l beatLogin) []string {
		tuning := uint16Text(2047) + uint32Text(131072) + uint16Text(int(2*l.interval/sec))
		turns := []string{
			"AMQP\x00\x00\x09\x01",
			amqpMethod(0, 10, 10, "\x00\x09", longString(""), longString("PLAIN"), longString("en_US")),
			amqpMethod(0, 10, 11, longString(""), shortString("PLAIN"), longString("\x00guest\x00guest"), shortString("en_US")),
			amqpMethod(0, 10, 30, tuning),
			amqpMethod(0, 10, 31, tuning) + amqpMethod(0, 10, 40, shortString("/"), "\x00\x00"),
			amqpMethod(0, 10, 41, "\x00"),
			amqpMethod(1, 20, 10, "\x00"),
			amqpMethod(1, 20, 11, longString("")),
		}
		if l.confirms {
			turns = append(turns, amqpMethod(1, 85, 10, "\x00"), amqpMethod(1, 85, 11))
		}
		return turns
	},
	message: func(m beatMessage) []string {
		route := shortString("amq.topic") + shortString("plant.level")
		method := amqpMethod(1, 60, 40, uint16Text(0), route, "\x00")
		if m.from == serverRole {
			method = amqpMethod(1, 60, 60, shortString("consumer"), uint64Text(1+m.seq), "\x00", route)
		}
		header := uint16Text(60) + uint16Text(0) + uint64Text(len(m.payload)) + uint16Text(0)
		return []string{method, amqpFrame(2, 1, header), amqpFrame(3, 1, m.payload)}
	},
	reply: func(m beatMessage) string { return amqpMethod(1, 60, 80, uint64Text(1+m.seq), "\x00") },
}

// These are some encodings of AMQP 1.0 (section 1.6).
const amqp10Null, amqp10True, amqp10False, amqp10Zero = "\x40", "\x41", "\x42", "\x43"

func amqp10Uint(n int) string      { return "\x70" + uint32Text(n) }
func amqp10String(s string) string { return "\xa1" + shortString(s) }

func amqp10Bool(b bool) string {
	if b {
		return amqp10True
	}
	return amqp10False
}

// amqp10List returns a described list, such as a performative.
func amqp10List(descriptor int, fields ...string) string {
	return "\x00\x53" + uint8Text(descriptor) + "\xc0" + shortString(uint8Text(len(fields))+strings.Join(fields, ""))
}

// amqp10Frame returns a frame on channel 0 (section 2.3.1). Type 1 is that of SASL.
func amqp10Frame(frameType int, body string) string {
	return uint32Text(8+len(body)) + "\x02" + uint8Text(frameType) + "\x00\x00" + body
}

var amqp10Protocol = &beatProtocol{
	port: 5672,
	beat: amqp10Frame(0, ""),
	bye:  amqp10Frame(0, amqp10List(0x18)),
	login: func(l beatLogin) []string {
		const saslHeader, header = "AMQP\x03\x01\x00\x00", "AMQP\x00\x01\x00\x00"
		open := func(r role) string {
			timeout := amqp10Uint(int(2 * l.timers[r.other()].beats[protocolLayer].every / ms))
			attach := func(name string, handle int, isReceiver bool) string {
				address := amqp10String("plant.level")
				return amqp10Frame(0, amqp10List(0x12, amqp10String(name), amqp10Uint(handle), amqp10Bool(isReceiver),
					amqp10Null, amqp10Null, amqp10List(0x28, address), amqp10List(0x29, address)))
			}
			return header + amqp10Frame(0, amqp10List(0x10, amqp10String(r.String()), amqp10Null, amqp10Null, amqp10Null, timeout)) +
				amqp10Frame(0, amqp10List(0x11, amqp10Null, amqp10Zero, amqp10Uint(2048), amqp10Uint(2048))) +
				attach(r.String(), 0, false) + attach(r.other().String(), 1, true)
		}
		return []string{
			saslHeader,
			saslHeader + amqp10Frame(1, amqp10List(0x40, "\xa3"+shortString("ANONYMOUS"))),
			amqp10Frame(1, amqp10List(0x41, "\xa3"+shortString("ANONYMOUS"))),
			amqp10Frame(1, amqp10List(0x44, "\x50\x00")),
			open(clientRole),
			open(serverRole),
		}
	},
	message: func(m beatMessage) []string {
		transfer := func(part string, more ...string) string {
			fields := []string{amqp10Zero, amqp10Uint(m.seq), "\xa0" + shortString(uint32Text(m.seq)), amqp10Zero, amqp10Bool(!m.isConfirmed)}
			return amqp10Frame(0, amqp10List(0x14, append(fields, more...)...)+part)
		}
		data := "\x00\x53\x75\xb0" + longString(m.payload)
		if half := len(data) / 2; m.inFragments {
			return []string{transfer(data[:half], amqp10True), transfer(data[half:])}
		}
		return []string{transfer(data)}
	},
	reply: func(m beatMessage) string {
		return amqp10Frame(0, amqp10List(0x15, amqp10True, amqp10Uint(m.seq), amqp10Null, amqp10True, amqp10List(0x24)))
	},
}

// stompFrame returns a frame of STOMP. Like RabbitMQ and ActiveMQ, the server ends it with a newline.
func stompFrame(from role, head, body string) string {
	if from == serverRole {
		return head + "\n\n" + body + "\x00\n"
	}
	return head + "\n\n" + body + "\x00"
}

var stompProtocol = &beatProtocol{
	port: 61613,
	beat: "\n",
	bye:  stompFrame(clientRole, "DISCONNECT", ""),
	login: func(l beatLogin) []string {
		heartBeat := fmt.Sprintf("heart-beat:%d,%[1]d", l.interval/ms)
		return []string{
			stompFrame(clientRole, "CONNECT\naccept-version:1.2\nhost:/\n"+heartBeat, ""),
			stompFrame(serverRole, "CONNECTED\nversion:1.2\n"+heartBeat, ""),
			stompFrame(clientRole, "SUBSCRIBE\nid:1\ndestination:/topic/plant.level", ""),
		}
	},
	message: func(m beatMessage) []string {
		head, confirmation := "SEND", "\nreceipt:%d"
		if m.from == serverRole {
			head, confirmation = fmt.Sprint("MESSAGE\nsubscription:1\nmessage-id:", m.seq), "\nack:%d"
		}
		head += "\ndestination:/topic/plant.level"
		if m.isConfirmed {
			head += fmt.Sprintf(confirmation, m.seq)
		}
		if m.seq%2 == 0 { // Only a body with a length may contain NUL.
			return []string{stompFrame(m.from, fmt.Sprint(head, "\ncontent-length:", 1+len(m.payload)), "\x00"+m.payload)}
		}
		return []string{stompFrame(m.from, head, m.payload)}
	},
	reply: func(m beatMessage) string {
		if m.from == serverRole {
			return stompFrame(clientRole, fmt.Sprint("ACK\nid:", m.seq), "")
		}
		return stompFrame(serverRole, fmt.Sprint("RECEIPT\nreceipt-id:", m.seq), "")
	},
}

func mqttPacket(first byte, body ...string) string {
	text := strings.Join(body, "")
	return string(binary.AppendUvarint([]byte{first}, uint64(len(text)))) + text
}

var mqttProtocol = &beatProtocol{
	port:   1883,
	beat:   mqttPacket(0xc0),
	answer: mqttPacket(0xd0),
	bye:    mqttPacket(0xe0),
	login: func(l beatLogin) []string {
		keepalive := l.timers[clientRole].beats[protocolLayer].every
		return []string{
			mqttPacket(0x10, "\x00\x04MQTT\x04\x02", uint16Text(int(keepalive/time.Second)), uint16Text(0)),
			mqttPacket(0x20, "\x00\x00"),
			mqttPacket(0x82, "\xff\xff", string(mqttString("plant/#")), "\x01"),
			mqttPacket(0x90, "\xff\xff\x01"),
		}
	},
	message: func(m beatMessage) []string {
		topic := string(mqttString("plant/level"))
		if m.isConfirmed {
			return []string{mqttPacket(0x32, topic, uint16Text(1+m.seq), m.payload)}
		}
		return []string{mqttPacket(0x30, topic, m.payload)}
	},
	reply: func(m beatMessage) string { return mqttPacket(0x40, uint16Text(1+m.seq)) },
}

// natsMessage returns a message of NATS. The reply subject is empty or ends with a space.
func natsMessage(from role, subject, replySubject, payload string) string {
	if from == serverRole {
		return fmt.Sprintf("MSG %s 1 %s%d\r\n%s\r\n", subject, replySubject, len(payload), payload)
	}
	return fmt.Sprintf("PUB %s %s%d\r\n%s\r\n", subject, replySubject, len(payload), payload)
}

var natsProtocol = &beatProtocol{
	port:      4222,
	beat:      "PING\r\n",
	answer:    "PONG\r\n",
	isBarrier: true,
	login: func(beatLogin) []string {
		return []string{"", natsDialect{}.greeting(), "CONNECT {\"verbose\":false}\r\nPING\r\n", "PONG\r\n", "SUB plant.> 1\r\n"}
	},
	message: func(m beatMessage) []string {
		if m.isConfirmed {
			return []string{natsMessage(m.from, "plant.level", fmt.Sprintf("_INBOX.%v.%d ", m.from, m.seq), m.payload)}
		}
		return []string{natsMessage(m.from, "plant.level", "", m.payload)}
	},
	reply: func(m beatMessage) string {
		return natsMessage(m.from.other(), fmt.Sprintf("_INBOX.%v.%d", m.from, m.seq), "", "OK")
	},
}

// jsonProtocol is an application's own protocol, which only WebSocket's pings keep alive.
var jsonProtocol = &beatProtocol{
	login:   func(beatLogin) []string { return []string{`{"hello":1}`, `{"welcome":1}`} },
	message: func(m beatMessage) []string { return []string{fmt.Sprintf(`{"id":%d,"data":%q}`, m.seq, m.payload)} },
	reply:   func(m beatMessage) string { return fmt.Sprintf(`{"ack":%d}`, m.seq) },
}
