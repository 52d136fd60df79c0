package wire

// These are the first bytes of the records that can stand between the frames on a lane's stream, with
// their sections of SPEC.md. A frame begins with its length. No valid frame begins with one of these
// values, so the first byte is enough to tell the records from frames and from one another.
const (
	RecordSkip        = 1  // RecordSkip counts the frames that were sent as datagrams (11.2).
	RecordLack        = 2  // RecordLack names the first frame that its writer is missing (11.2).
	RecordEchoRequest = 3  // RecordEchoRequest asks for a RecordEchoReply (13).
	RecordEchoReply   = 4  // RecordEchoReply describes its writer (13).
	RecordOffer       = 5  // RecordOffer proposes split mode (16.1).
	RecordNote        = 6  // RecordNote carries site settings (17).
	RecordAsk         = 7  // RecordAsk requests a report for the next frame (19).
	RecordRecheck     = 9  // RecordRecheck says that the writer's other lane has failed (19).
	RecordStamp       = 11 // RecordStamp says when the following frames were written (21).
)
