package health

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
		reason = "unsupported protocol version"
		fix = "set the client to an MQTT version that the broker supports; a mosquitto bridge may need try_private false"
	case 0x02, 0x85:
		reason = "client identifier not valid"
		fix = "give the client an identifier that the broker permits"
	case 0x03, 0x88:
		reason = "server unavailable"
		fix = fixBroker
	case 0x04, 0x86:
		reason = "bad user name or password"
		fix = fixAuthorization
	case 0x05, 0x87:
		reason = "not authorized"
		fix = fixAuthorization
	case 0x80:
		reason = "unspecified error"
		fix = fixAuthorization + "; " + fixReadLog
	case 0x81:
		reason = "malformed packet"
		fix = fixClient
	case 0x82:
		reason = "protocol error"
		fix = fixClient
	case 0x89:
		reason = "server busy"
		fix = fixBroker
	case 0x8a:
		reason = "banned"
		fix = "lift the ban at the broker"
	case 0x8b:
		reason = "server shutting down"
		fix = "find out why the broker stops; " + fixReadLog
	case 0x8c:
		reason = "bad authentication method"
		fix = fixClient
	case 0x8d:
		reason = "keepalive timeout"
		fix = "lengthen the client's keepalive, and check that it sends its pings"
	case 0x8e:
		reason = "session taken over by another client with the same identifier"
		fix = fixUniqueID
	case 0x8f, 0x90:
		reason = "topic not valid"
		fix = fixPermit
	case 0x93, 0x96, 0x9f:
		reason = "rate limit exceeded"
		fix = fixSlower
	case 0x95:
		reason = "packet too large"
		fix = "send smaller messages, or raise the broker's limit"
	case 0x97:
		reason = "quota exceeded"
		fix = fixSlower
	case 0x99:
		reason = "payload format not valid"
		fix = fixClient
	case 0x9a:
		reason = "retain not supported"
		fix = fixFeature
	case 0x9b:
		reason = "QoS not supported"
		fix = fixFeature
	case 0x9c, 0x9d:
		reason = "use another server"
		fix = "point the client at the broker's new address"
	case 0x9e, 0xa1, 0xa2:
		reason = "kind of subscription not supported"
		fix = fixFeature
	default:
		return fmt.Sprintf("reason code %d", code), plain(fixReadLog)
	}
	return fmt.Sprintf("%s (reason code %d)", reason, code), plain(fix)
}
