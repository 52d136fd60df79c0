package mqttsn

import "sheaf/parsers"

// These are the minimum lengths of the client ID in a CONNECT and the topic in a REGISTER for a Strong result. All
// numeric fields must be valid too.
const (
	connectText  = 4
	registerText = 6
)

// Probe rates how well a datagram fits MQTT-SN; see parsers.Protocol. Only a CONNECT, or a client's REGISTER with
// topic ID 0, can be Strong.
func Probe(datagram []byte) parsers.Confidence {
	var hdr header
	if parseHeader(datagram, &hdr) != ok {
		return parsers.None
	}
	strong := false
	switch hdr.name {
	case CONNECT:
		strong = hdr.flags&^(flagWill|flagClean) == 0 && hdr.text.len >= connectText
	case REGISTER:
		strong = datagram[hdr.topic] == 0 && datagram[hdr.topic+1] == 0 && hdr.text.len >= registerText
	}
	if strong && printable(hdr.text.of(datagram)) {
		return parsers.Strong
	}
	return parsers.Weak
}

// printable reports whether b is printable ASCII.
func printable(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c >= 0x7f {
			return false
		}
	}
	return true
}
