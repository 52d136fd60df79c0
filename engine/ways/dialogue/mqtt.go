package dialogue

import (
	"sheaf/engine/ways"
	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers/mqtt"
)

// This file parses the login of MQTT.

// bodyOf returns what follows the fixed header of the packet at the start of b, or nil.
func bodyOf(b []byte) []byte {
	_, n, err := mqttpacket.ParseVarint(b[1:])
	if err != nil {
		return nil
	}
	return b[1+n:]
}

// identifyMQTT distinguishes programs by the flags and the keepalive of their CONNECT (MQTT 5.0 section 3.1.2).
// It ignores the protocol version and the Clean Start flag, which libraries change between attempts.
func identifyMQTT(request []byte) ways.Program {
	const cleanStart = 0b10
	body := bodyOf(request)
	if len(body) < 2 {
		return ways.AnyProgram
	}
	flags := 2 + int(body[1]) + 1 // The protocol's name and version come first.
	if len(body) < flags+3 {
		return ways.AnyProgram
	}
	return ProgramWith(string([]byte{body[flags] &^ cleanStart, body[flags+1], body[flags+2]}))
}

// awaitsBroker reports whether a client's first packets request an acknowledgement and include no DISCONNECT.
// Such a client intends to stay connected, however much it has sent.
func awaitsBroker(b []byte) (awaits bool) {
	const qos = 0b0110 // MQTT 5.0 section 3.3.1.2.
	login, n, err := mqtt.Parse(b, 0)
	if err != nil || login.Name != mqtt.CONNECT {
		return false
	}
	for b = b[n:]; len(b) > 0; b = b[n:] {
		name := mqtt.Name(b[0] >> 4)
		if name == mqtt.DISCONNECT {
			return false
		}
		awaits = awaits || name != mqtt.PUBLISH || b[0]&qos != 0
		if _, n, err = mqtt.Parse(b, login.Version); err != nil {
			break
		}
	}
	return awaits
}
