package seal

// An opened payload is the decrypted form of one TCP segment's payload. It is a sequence of items, each of which
// starts with a marker byte (engine/wire/SPEC.md section 10.3). For example:
//
//	17                   "\x30\x0b..."       a complete application data record
//	37 00 0d             "\x30\x0b..."       the same with a length, so that more items can follow
//	02 17 0400           "..."               the start of a record that continues in the next segment
//	00                   "\x16\x03\x03..."   bytes that are passed through unchanged
//
// The bytes of an item without a length extend to the end of the payload. Below, numbers in parentheses are field
// sizes in bytes, and a name is a prefix of the SHA-256 of data that both gateways have.
const (
	itemPlain    = 0  // bytes that are passed through unchanged
	itemHead     = 1  // the first bytes of a record header that continues in the next segment
	itemBegin    = 2  // the start of a record that continues in the next segment: type(1), length(2)
	itemMore     = 3  // the next bytes of such a record
	itemNumber   = 4  // the next record's sequence number (varint), and how many of its bytes were in earlier segments
	itemStage    = 5  // the index of the received keys to use from here on
	itemUpdate   = 6  // switch to the keys that follow a KeyUpdate (RFC 8446 section 7.2)
	itemNamed    = 7  // the name(8) of a session ticket that the receiving gateway sent earlier
	itemClient   = 8  // marks the payload as a ClientHello record, which the receiving gateway may refer to
	itemServer   = 9  // the name(8) of a ClientHello, then the ServerHello record without its session ID
	itemFinished = 10 // the name(8) of the client's Finished record, which the receiving gateway predicted
	// The kinds from changeCipherSpec to heartbeat are complete records with that content type.

	itemKind = 0x1f // mask for the item's kind in a marker

	// Each of these marker flags is valid only with the items listed.
	flagSized  = 0x20 // itemPlain, complete record: a length(2) follows
	flagPadded = 0x40 // complete TLS 1.3 record: the number of padding zeros(2) follows
	flagNonce  = 0x80 // complete record, itemBegin: the explicit nonce(8) follows
	flagVerify = 0x80 // complete TLS 1.3 handshake record: the verify_data of its final Finished is omitted
	flagCut    = 0x20 // itemBegin, itemMore: the tag is incomplete, and its length so far(1) follows
	flagWrong  = 0x40 // itemBegin, itemMore: the segment's tag bytes are incorrect and therefore follow
	flagOnce   = 0x20 // itemNumber: the number applies only to this segment, which is a retransmission
)

// These are the record content types (RFC 8446 section 5.1, RFC 6520).
const (
	changeCipherSpec = 20
	alert            = 21
	handshake        = 22
	applicationData  = 23
	heartbeat        = 24
)

// maxInner bounds a record's plaintext in bytes, including the content type and padding of TLS 1.3 (RFC 8446
// section 5.2).
const maxInner = 1<<14 + 1

// recordHead returns the type and version bytes of an encrypted record. TLS 1.3 records also carry the version of
// TLS 1.2 (RFC 8446 section 5.1).
func recordHead(kind byte) [3]byte { return [3]byte{kind, 3, 3} }
