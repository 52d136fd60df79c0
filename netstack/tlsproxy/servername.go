package tlsproxy

import "golang.org/x/crypto/cryptobyte"

// These are the numbers of RFC 8446 section 4 and RFC 6066 section 3.
const (
	typeClientHello     = 1
	extensionServerName = 0
	nameTypeHost        = 0
)

// ServerName returns the host name that a ClientHello asks for, given the start of its first record, or ""
// if it finds none. The record may be cut off after the name, because a ClientHello with an ML-KEM key
// share is longer than a TCP segment. The name is not validated.
func ServerName(record []byte) string {
	if len(record) <= recordHeaderSize || record[0] != HandshakeRecord || record[recordHeaderSize] != typeClientHello {
		return ""
	}
	for kind, value := range helloExtensions(record[recordHeaderSize:]) {
		if kind == extensionServerName {
			return firstHostName(value)
		}
	}
	return ""
}

// firstHostName returns the first entry of a ServerNameList, or "" if that is not a host name.
func firstHostName(list cryptobyte.String) string {
	var kind uint8
	var name cryptobyte.String
	isHost := list.Skip(2) && list.ReadUint8(&kind) && kind == nameTypeHost && list.ReadUint16LengthPrefixed(&name)
	if !isHost {
		return ""
	}
	return string(name)
}
