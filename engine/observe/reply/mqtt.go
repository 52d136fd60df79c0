package reply

import (
	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers/mqtt"
)

func isMQTT(request []byte) bool { return request[0] == byte(mqtt.CONNECT)<<4 }

// MQTTReason returns the reason for a code of MQTT, in which zero means success.
func MQTTReason(code uint8) Reason {
	if code == 0 {
		return Reason{}
	}
	return Reason{MQTT, uint16(code)}
}

// nextMQTT reads the reason code of a CONNACK (MQTT 5.0 section 3.2).
func nextMQTT(b []byte) Reply {
	const (
		badPassword3   = 4
		notAuthorized3 = 5
		badPassword5   = 0x86
		notAuthorized5 = 0x87
	)
	if b[0] != byte(mqtt.CONNACK)<<4 {
		return Reply{Kind: Foreign}
	}
	_, n, err := mqttpacket.ParseVarint(b[1:])
	codeAt := 1 + n + 1 // The flags come first.
	if err != nil || len(b) <= codeAt {
		return Reply{}
	}

	switch code := b[codeAt]; code {
	case 0:
		return Reply{Kind: Accepts}
	case badPassword3, notAuthorized3, badPassword5, notAuthorized5:
		return Reply{Denies, MQTTReason(code)}
	default:
		return Reply{Rejects, MQTTReason(code)}
	}
}
