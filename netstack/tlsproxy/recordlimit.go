package tlsproxy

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
	for kind, value := range helloExtensions(joinHandshake(stream)) {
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

// joinHandshake returns the content of the whole handshake records with which a stream begins. A ClientHello may span
// several of them.
func joinHandshake(stream []byte) (messages []byte) {
	for size := recordSize(stream); size <= len(stream) && stream[0] == HandshakeRecord; size = recordSize(stream) {
		messages = append(messages, stream[recordHeaderSize:size]...)
		stream = stream[size:]
	}
	return messages
}
