package tlsproxy

import (
	"iter"

	"golang.org/x/crypto/cryptobyte"
)

// helloExtensions yields the number and the value of each extension of a ClientHello, given the message from its header
// on (RFC 8446 section 4.1.2). If the message is cut off, it yields the whole extensions before the cut.
func helloExtensions(message cryptobyte.String) iter.Seq2[uint16, cryptobyte.String] {
	const headerVersionRandom = messageHeaderSize + 2 + 32
	var sessionID, suites, methods cryptobyte.String
	var length uint16
	hasExtensions := message.Skip(headerVersionRandom) &&
		message.ReadUint8LengthPrefixed(&sessionID) &&
		message.ReadUint16LengthPrefixed(&suites) &&
		message.ReadUint8LengthPrefixed(&methods) &&
		message.ReadUint16(&length)

	return func(yield func(uint16, cryptobyte.String) bool) {
		rest := message[:min(len(message), int(length))]
		var kind uint16
		var value cryptobyte.String
		for hasExtensions && rest.ReadUint16(&kind) && rest.ReadUint16LengthPrefixed(&value) {
			if !yield(kind, value) {
				return
			}
		}
	}
}
