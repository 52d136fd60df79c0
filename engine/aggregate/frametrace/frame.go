// Package frametrace holds what the codec records about one frame when it is asked to: the parts that the decoder
// has read, what each has cost, and what the encoder knew about the messages. A gateway never asks for it.
package frametrace

// A Frame is the record of one frame. Its reader resets it before the next frame is encoded. All slices are owned.
type Frame struct {
	// These sizes are in bytes, and add up to the size of the frame.
	Padding  int // Padding hides the frame's size.
	Framing  int // Framing has the lengths and the digest.
	Control  int
	Literals int // Literals is their size in the frame, after any compression.

	// LiteralCost is the part of Literals that each literal byte of a Cost takes.
	LiteralCost float64
	// WorkPadded is set if the control field ends with zeros, which raise the decoder's budget of work.
	WorkPadded bool

	Head   Cost // Head is the part of the control field that belongs to no group.
	Groups []Group

	// Advice comes from the encoder, and is not in the frame. It has an entry for each span of each group.
	Advice [][]Advice
	// Numbers comes from a replay. It has each packet's position in the capture, in the order of delivery.
	Numbers []int
}

// A Cost is what the decoder has consumed for one part of a frame.
type Cost struct {
	Bits     float64 // Bits come from the control field.
	Literals int     // Literals counts literal bytes after decompression.
}

// A Group is the record of the packets that were coded together.
type Group struct {
	Shape   Cost // Shape has the kind of header, the TCP flags and any TLS session keys.
	Members Cost
	Spans   []Span
	Columns []Column

	List   List
	Listed int // Listed counts the members that were picked from the List.
	New    int // New counts the members whose flow this group announces.

	// Data has the parts of the first member's decrypted payload that are application data.
	Data []Extent
}

// A List is a list of flows that both ends keep, from which a group can pick its members.
type List uint8

const (
	NoList     List = iota
	Recipients      // These flows were in the last groups of similar packets.
	Owing           // These flows have received data that they have not acknowledged.
)

// An Extent is a range of bytes, without the one at To.
type Extent struct{ From, To int }

// A Column is one header field of all members.
type Column struct {
	Name string
	Cost
}

// A Span is a message, or another piece of the payload that all members share.
type Span struct {
	Cost
	Coding Coding
	// Body is the part of Cost for the message's body. If HasHeader is set, the decoder could not tell where the
	// body begins, so Body includes the header's shared bytes.
	Body      Cost
	HasHeader bool
}

// A Coding says how the bytes of a Span were sent.
type Coding uint8

const (
	Repeated Coding = iota // They equal a stored body.
	Changed                // The model has predicted them from a stored body.
	Modelled               // The model has coded them without such a body.
	Copied                 // Some or all were copied from the history, and the others are literals.
	Literal                // All are literals.
)

// Advice is what the encoder knew about a Span.
type Advice struct {
	Protocol uint8 // Protocol is a parsers.ProtocolID.
	Name     uint8
	Topic    string // Topic is set only in one span of a message, and Key is the same in the later ones.
	Key      uint64
	// OtherTopic is the parsers.Span.OtherEvent that goes with Topic.
	OtherTopic string
	// Continued is set if the message began in an earlier span.
	Continued bool
	// Identifies is set in the one span by which a message is counted.
	Identifies bool
	// HeaderBits is the mean cost of the modelled headers in the spans of its group.
	HeaderBits float64
	Encrypted  bool
	Header     int    // Header is how many of the shared bytes come before the message's body.
	Similar    string // Similar names the criterion by which an earlier message was found, or is empty.
}
