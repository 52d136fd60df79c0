package verdict

import "fmt"

// explainCode returns the meaning of an MQTT reason code, and the fix. The codes below 0x80 are those of a CONNACK
// before version 5 (MQTT 3.1.1 section 3.2.2.3), and the others those of MQTT 5.0 section 2.4. What a client is not
// authorized to do depends on its request, so the caller supplies that fix.
func explainCode(code uint8, fixAuthorization string) (string, remedy) {
	var reason, fix string
	const (
		fixBroker  = "check the broker's load and limits; " + fixReadLog
		fixClient  = "correct the client; " + fixReadLog
		fixSlower  = "send less, or raise the broker's limit"
		fixFeature = "turn that off in the client, or on in the broker"
	)
	switch code {
	case 0x01, 0x84:
		reason, fix = "unsupported protocol version", "set the client to an MQTT version that the broker supports; a mosquitto bridge may need try_private false"
	case 0x02, 0x85:
		reason, fix = "client identifier not valid", "give the client an identifier that the broker permits"
	case 0x03, 0x88:
		reason, fix = "server unavailable", fixBroker
	case 0x04, 0x86:
		reason, fix = "bad user name or password", fixAuthorization
	case 0x05, 0x87:
		reason, fix = "not authorized", fixAuthorization
	case 0x80:
		reason, fix = "unspecified error", fixAuthorization+"; "+fixReadLog
	case 0x81:
		reason, fix = "malformed packet", fixClient
	case 0x82:
		reason, fix = "protocol error", fixClient
	case 0x89:
		reason, fix = "server busy", fixBroker
	case 0x8a:
		reason, fix = "banned", "lift the ban at the broker"
	case 0x8b:
		reason, fix = "server shutting down", "find out why the broker stops; "+fixReadLog
	case 0x8c:
		reason, fix = "bad authentication method", fixClient
	case 0x8d:
		reason, fix = "keepalive timeout", "lengthen the client's keepalive, and check that it sends its pings"
	case 0x8e:
		reason, fix = "session taken over by another client with the same identifier", fixUniqueID
	case 0x8f, 0x90:
		reason, fix = "topic not valid", fixPermit
	case 0x93, 0x96, 0x9f:
		reason, fix = "rate limit exceeded", fixSlower
	case 0x95:
		reason, fix = "packet too large", "send smaller messages, or raise the broker's limit"
	case 0x97:
		reason, fix = "quota exceeded", fixSlower
	case 0x99:
		reason, fix = "payload format not valid", fixClient
	case 0x9a:
		reason, fix = "retain not supported", fixFeature
	case 0x9b:
		reason, fix = "QoS not supported", fixFeature
	case 0x9c, 0x9d:
		reason, fix = "use another server", "point the client at the broker's new address"
	case 0x9e, 0xa1, 0xa2:
		reason, fix = "kind of subscription not supported", fixFeature
	default:
		return fmt.Sprintf("reason code %d", code), plain(fixReadLog)
	}
	return fmt.Sprintf("%s (reason code %d)", reason, code), plain(fix)
}
