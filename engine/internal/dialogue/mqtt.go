package dialogue

import "sheaf/parsers/mqtt"

// This file has what the dialogue knows of MQTT.

// isRefusal reports whether b begins with a CONNACK whose reason code is not 0 (MQTT 5.0 section 3.2).
func isRefusal(b []byte) bool {
	const continues = 0x80
	code := 3
	if len(b) > 1 && b[1]&continues != 0 {
		code++
	}
	return len(b) > code && b[0] == byte(mqtt.CONNACK)<<4 && b[code] != 0
}

// awaitsBroker reports whether a client's first bytes ask for an acknowledgement, and lack a DISCONNECT. Such a client
// means to stay, however much it has sent.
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
