package tlsproxy

import "golang.org/x/crypto/cryptobyte"

// HandshakeRecord is the first byte of a ClientHello, as of every handshake record (RFC 8446 section 5.1).
const HandshakeRecord = 22

// These are extension numbers.
const (
	extensionMaxFragmentLength = 1  // RFC 6066 section 4
	extensionRecordSizeLimit   = 28 // RFC 8449 section 4
)

// These sizes are in bytes.
const (
	MaxRecordContent   = 1 << 14  // MaxRecordContent is the most application data in one record.
	MaxFirstFlight     = 16 << 10 // No more of a client's first flight is examined.
	minRecordSizeLimit = 64
)

// RecordLimit returns the most application data that a client wants in one record, given the start
// of its stream. crypto/tls neither implements these extensions nor exposes their values.
func RecordLimit(stream []byte) int {
	limit := MaxRecordContent
	var kind uint16
	var value cryptobyte.String
	for rest := helloExtensions(stream); rest.ReadUint16(&kind) && rest.ReadUint16LengthPrefixed(&value); {
		var size uint16
		switch {
		case kind == extensionMaxFragmentLength && len(value) == 1 && 1 <= value[0] && value[0] <= 4:
			limit = min(limit, 256<<value[0])
		case kind == extensionRecordSizeLimit && value.ReadUint16(&size) && size >= minRecordSizeLimit:
			limit = min(limit, int(size)-1) // TLS 1.3 counts the content type.
		}
	}
	return limit
}

// helloExtensions returns the extensions of a ClientHello, which may span records, or nil.
func helloExtensions(stream cryptobyte.String) cryptobyte.String {
	var hello, field cryptobyte.String
	var kind uint8
	for stream.ReadUint8(&kind) && kind == HandshakeRecord && stream.Skip(2) && stream.ReadUint16LengthPrefixed(&field) {
		hello = append(hello, field...)
	}
	const headerVersionRandom = 4 + 2 + 32
	if hello.Skip(headerVersionRandom) && skipToExtensions(&hello) && hello.ReadUint16LengthPrefixed(&field) {
		return field
	}
	return nil
}

// skipToExtensions skips the session ID, the cipher suites and the compression methods of a ClientHello.
func skipToExtensions(hello *cryptobyte.String) bool {
	var field cryptobyte.String
	return hello.ReadUint8LengthPrefixed(&field) &&
		hello.ReadUint16LengthPrefixed(&field) &&
		hello.ReadUint8LengthPrefixed(&field)
}
