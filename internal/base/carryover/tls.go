package carryover

// A TLS is a session that the gateway terminates, between two records. The start of a record that has not arrived whole
// is in [End.Unread].
type TLS struct {
	// Suite is the number of the cipher suite, which implies the version.
	Suite uint16
	// IsClient is set if the gateway is the client.
	IsClient bool
	In, Out  Traffic

	// HasFailed is set if a record or the base has ended the reading with an error.
	HasFailed bool
	// Message is the start of a handshake message that continues in the next inbound record.
	Message []byte
	// OwesUpdate is set if a KeyUpdate must precede the next outbound content (RFC 8446 section 4.6.3).
	OwesUpdate bool
	// Withheld has an encrypted session ticket, which is sent ahead of the next outbound record.
	Withheld []byte

	// RecordLimit is the most content that the host accepts in one record.
	RecordLimit int
	// Cutter is nil unless the outbound records end with their MQTT packets.
	Cutter *Cutter
}

// A Traffic is one direction of a [TLS] session.
type Traffic struct {
	// Secret is the current traffic secret in TLS 1.3, and the write key followed by the write IV in TLS 1.2.
	Secret []byte
	// Number is the next record's sequence number. In TLS 1.2, it is also the explicit nonce of an outbound record.
	Number uint64
	// IsClosed is set once the direction has had its close_notify, or has ended cleanly without one.
	IsClosed bool
}

// A Cutter is a position in a broker's bytes.
type Cutter struct {
	// Next says what the next byte is: the type of the first MQTT packet (0) or of a later one (1), a part of its
	// length (2) or of its body (3), or not MQTT (4).
	Next uint8
	// Remaining is the length that LengthBytes bytes have given so far, and then what is left of the body.
	Remaining, LengthBytes int
}

// An Info is the start of a server's bytes, while it is not known whether they begin with the INFO line of NATS.
type Info struct {
	// Start has the decrypted bytes that have arrived.
	Start []byte
	// ClientHasTLS is what the line must say, and IsDropped is set if the client already has the line.
	ClientHasTLS, IsDropped bool
}
