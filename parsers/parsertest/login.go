package parsertest

import (
	"encoding/binary"
	"strconv"
	"strings"
)

// A LoginSample is what a client sends up to and including its credentials.
type LoginSample struct {
	Name     string
	Port     uint16
	Greeting string // Greeting precedes the login in a segment of its own, unless it is empty.
	Login    string
	IsFramed bool // IsFramed is set if Login is a masked frame of WebSocket.
}

// ProxyHeaders returns a PROXY header of each version and family for a client, whose number has one digit. The last
// one is that of two proxies.
func ProxyHeaders(client int) []string {
	const signature = "\r\n\r\n\x00\r\nQUIT\n\x21"
	const ports = "\xc3\x51\x07\x5b"
	digit := strconv.Itoa(client)
	host := string(rune(client))
	prefix := "\xfd" + strings.Repeat("\x00", 14)
	text := "PROXY TCP4 192.168.1." + digit + " 192.168.1.254 50001 1883\r\n"
	ipv4 := signature + "\x11" + sized(2, "\xc0\xa8\x01"+host+"\xc0\xa8\x01\xfe"+ports)
	return []string{
		text,
		"PROXY TCP6 fd00::" + digit + " fd00::fe 50001 1883\r\n",
		ipv4,
		signature + "\x21" + sized(2, prefix+host+prefix+"\xfe"+ports+"\x04"+sized(2, strings.Repeat("\x00", 300))),
		ipv4 + text,
	}
}

// sized prefixes s with its length in the given number of bytes.
func sized(width int, s string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))[4-width:]) + s
}

func mqttMessage(first byte, rest string) string {
	return string(binary.AppendUvarint([]byte{first}, uint64(len(rest)))) + rest
}

func upgrade(target, protocol, fields string) string {
	return "GET " + target + " HTTP/1.1\r\nHost: broker\r\n" + fields + "Upgrade: websocket\r\nSec-WebSocket-Protocol: " +
		protocol + "\r\n\r\n"
}

// MaskedFrame returns a client's frame of WebSocket, whose payload has less than 64 KiB.
func MaskedFrame(payload string) string {
	const key = "\x11\x22\x33\x44"
	b := []byte{0x82, 0x80 | byte(min(len(payload), 126))}
	if len(payload) >= 126 {
		b = binary.BigEndian.AppendUint16(b, uint16(len(payload)))
	}
	b = append(b, key...)
	for i := range len(payload) {
		b = append(b, payload[i]^key[i%len(key)])
	}
	return string(b)
}

func amqpMethod(method, arguments string) string {
	return "\x01\x00\x00" + sized(4, "\x00\x0a\x00"+method+arguments) + "\xce"
}

func amqp10List(descriptor string, fields ...string) string {
	return "\x00\x53" + descriptor + "\xc0" + sized(1, string(rune(len(fields)))+strings.Join(fields, ""))
}

func amqp10Frame(kind, performative string, fields []string, payload string) string {
	rest := "\x02" + kind + "\x00\x00" + amqp10List(performative, fields...) + payload
	return string(binary.BigEndian.AppendUint32(nil, uint32(4+len(rest)))) + rest
}

// amqp10Link returns the start of a connection that attaches a link to a target.
func amqp10Link(address string) string {
	target := amqp10List("\x29", "\xa1"+sized(1, address))
	fields := []string{"\xa1\x01a", "\x43", "\x42", "\x40", "\x40", "\x40", target}
	return "AMQP\x00\x01\x00\x00" + amqp10Frame("\x00", "\x12", fields, "")
}

func amqp10Transfer(message string) string {
	return amqp10Frame("\x00", "\x14", []string{"\x43", "\x43"}, message)
}

// AMQP10Request returns the frame of a request to RabbitMQ's node for management.
func AMQP10Request(target, body string) string {
	properties := amqp10List("\x73", "\x53\x01", "\x40", "\xa1"+sized(1, target), "\xa1\x03PUT", "\xa1\x03$me")
	return amqp10Transfer(properties + "\x00\x53\x77\xb0" + sized(4, body))
}

// LoginSamples returns a login for each place in which the built-in protocols carry a secret. The secret must have 20
// letters or digits.
func LoginSamples(secret string) []LoginSample {
	const (
		mqtt311      = "\x00\x04MQTT\x04"
		mqtt5        = "\x00\x04MQTT\x05"
		meter        = "\x00\x3c\x00\x05meter"
		kafkaClient  = "\x00\x00\x00\x01\x00\x03app"
		amqpGreeting = "AMQP\x00\x00\x09\x01"
		saslGreeting = "AMQP\x03\x01\x00\x00"
	)
	plain := "\x00user\x00" + secret
	authentication := "\x15" + sized(2, "JWT") + "\x16" + sized(2, secret)
	connect := mqttMessage(0x10, mqtt311+"\xc2"+meter+sized(2, "sensor02")+sized(2, secret))
	nats := `CONNECT {"verbose":false,"user":"a\"b", "pass" : "` + secret + `","lang":"go"}` + "\r\n"
	stomp := "CONNECT\nhost:/\nlogin:user\npasscode:" + secret + "\nheart-beat:0,0\n\n\x00"
	sasl := amqp10Frame("\x01", "\x41", []string{"\xa3\x05PLAIN", "\xa0" + sized(1, plain)}, "")
	token := "\x00\x53\x74\xc1" + sized(1, "\x02\xa1\x09operation\xa1\x09put-token") + "\x00\x53\x77\xa1" + sized(1, secret)
	setToken := amqp10List("\x73", "\x40", "\x40", "\x40", "\xa1\x09set-token") + "\x00\x53\x77\xa1" + sized(1, secret)
	kafkaHandshake := sized(4, "\x00\x11\x00\x00"+kafkaClient+sized(2, "PLAIN"))
	zmtp := "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x03\x01PLAIN" + strings.Repeat("\x00", 47)

	return []LoginSample{
		{"MQTT", 1883, "", connect, false},
		{"MQTT on another port", 7000, "", connect, false},
		{"MQTT with a will", 1883, "", mqttMessage(0x10, mqtt5+"\xc6\x00\x3c\x00\x00\x01m\x00\x00\x01t\x00\x01w\x00\x01u"+sized(2, secret)), false},
		{"MQTT token as user", 1883, "", mqttMessage(0x10, mqtt311+"\xc2"+meter+sized(2, secret)+sized(2, "")), false},
		{"MQTT query in user", 1883, "", mqttMessage(0x10, mqtt311+"\xc2"+meter+sized(2, "u?t="+secret)+sized(2, "p")), false},
		{"MQTT property", 1883, "", mqttMessage(0x10, mqtt5+"\x02\x00\x3c"+sized(1, authentication)+sized(2, "meter")), false},
		{"MQTT AUTH", 1883, mqttMessage(0x10, mqtt5+"\x02\x00\x3c\x00\x00\x01m"), mqttMessage(0xf0, "\x19"+sized(1, authentication)), false},
		{"NATS", 4222, "", nats, false},
		{"NATS token", 4222, "", `CONNECT {"auth_token":"` + secret + "\"}\r\n", false},
		{"STOMP", 61613, "", stomp, false},
		{"STOMP token", 61613, "", "STOMP\r\nX-Token:" + secret + "\r\n\r\n\x00", false},
		{"Redis", 6379, "", "*2\r\n$4\r\nAUTH\r\n$20\r\n" + secret + "\r\n", false},
		{"Redis HELLO", 6379, "", "*5\r\n$5\r\nhello\r\n$1\r\n3\r\n$4\r\nauth\r\n$1\r\nu\r\n$20\r\n" + secret + "\r\n", false},
		{"Redis inline", 6379, "", "AUTH " + secret + "\r\n", false},
		{"AMQP", 5672, amqpGreeting, amqpMethod("\x0b", sized(4, "")+"\x05PLAIN"+sized(4, plain)+"\x02en"), false},
		{"AMQP new secret", 5672, amqpGreeting, amqpMethod("\x46", sized(4, secret)+"\x01r"), false},
		{"AMQP 1.0", 5672, saslGreeting, sasl, false},
		{"AMQP 1.0 response", 5672, saslGreeting, amqp10Frame("\x01", "\x43", []string{"\xa0" + sized(1, secret)}, ""), false},
		{"AMQP 1.0 token", 5672, amqp10Link("$cbs"), amqp10Transfer(token), false},
		{"AMQP 1.0 token of OASIS", 5672, amqp10Link("$cbs"), amqp10Transfer(setToken), false},
		{"AMQP 1.0 token of RabbitMQ", 5672, amqp10Link("/management"), AMQP10Request("/auth/tokens", secret), false},
		{"Kafka", 9092, kafkaHandshake, sized(4, "\x00\x24\x00\x01"+kafkaClient+sized(4, plain)), false},
		{"Kafka compact", 9092, kafkaHandshake, sized(4, "\x00\x24\x00\x02"+kafkaClient+"\x00\x1b"+plain+"\x00"), false},
		{"Kafka bare token", 9092, kafkaHandshake, sized(4, plain), false},
		{"ZeroMQ", 7000, zmtp, "\x04" + sized(1, "\x05HELLO\x04user"+sized(1, secret)), false},
		{"WebSocket query", 9001, "", upgrade("/mqtt?token="+secret, "mqtt", ""), false},
		{"WebSocket path", 80, "", upgrade("/ws/"+secret, "mqtt", ""), false},
		{"WebSocket field", 80, "", upgrade("/", "chat", "Authorization: Bearer "+secret+"\r\n"), false},
		{"WebSocket cookie", 9001, "", upgrade("/", "mqtt", "cookie: id="+secret+"\r\n"), false},
		{"WebSocket subprotocol", 80, "", upgrade("/", "mqtt, "+secret, ""), false},
		{"MQTT in WebSocket", 80, upgrade("/", "mqtt", ""), MaskedFrame(connect), true},
		{"NATS in WebSocket", 80, upgrade("/", "nats", ""), MaskedFrame(nats), true},
		{"STOMP in WebSocket", 80, upgrade("/", "v12.stomp", ""), MaskedFrame(stomp), true},
		{"AMQP 1.0 in WebSocket", 80, upgrade("/", "amqp", "") + MaskedFrame(saslGreeting), MaskedFrame(sasl), true},
	}
}
