package beat

import "sheaf/internal/base/mqttpacket"

const mqttPing, mqttAnswer = "\xc0\x00", "\xd0\x00"

// mqtt is MQTT inside WebSocket. Package keepalive follows MQTT over TCP.
var mqtt = &dialect{
	client:     []string{"\x10"},         // This begins CONNECT.
	server:     []string{"\x20", "\xf0"}, // These begin CONNACK and AUTH.
	layers:     [Layers]bool{inner: true},
	newScanner: func() scanner { return new(mqttScanner) },
	beat:       mqttPing,
	answer:     mqttAnswer,
}

// An mqttScanner reads the packets of MQTT (MQTT 5.0 section 2.1.1).
type mqttScanner struct {
	head head
}

func (s *mqttScanner) scan(b []byte) (int, part) {
	const disconnect = 0xe0
	n, _ := s.head.fill(b, len(s.head)+1)
	length, _, err := mqttpacket.ParseVarint(s.head[1:])
	if err == mqttpacket.ErrShortVarint {
		return n, part{}
	}

	switch h := s.head.take(); {
	case err != nil, h[0] == disconnect:
		return n, part{kind: last}
	case string(h) == mqttPing:
		return n, part{kind: beat}
	case string(h) == mqttAnswer:
		return n, part{kind: answer}
	}
	return n, part{kind: message, skip: int64(length)}
}
