// Package recordtype lists what can stand between the frames on a lane's stream.
//
// A frame begins with its length. No valid frame begins with one of these values, so the
// first byte is enough to tell the records from frames and from one another.

package wire

// These are the first bytes of the records, with their sections of engine/wire/SPEC.md.
const (
	Skip            = 1  // Skip counts the frames that were sent as datagrams (11.2).
	Lack            = 2  // Lack names the first frame that its writer is missing (11.2).
	EchoRequest     = 3  // EchoRequest asks for an EchoReply (13).
	EchoReply       = 4  // EchoReply describes its writer (13).
	RecordtypeOffer = 5  // Offer proposes split mode (16.1).
	RecordtypeNote  = 6  // Note carries site settings (17).
	Ask             = 7  // Ask requests a report for the next frame (19).
	Recheck         = 9  // Recheck says that the writer's other lane has failed (19).
	Stamp           = 11 // Stamp says when the following frames were written (21).
)
