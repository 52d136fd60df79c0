//go:build !slim

// Package framedesc describes the frames of a replay, as "sheaf inspect" prints them.
//
// A Describer observes both gateways. The decoder tells it what each part of a frame has cost and how it was coded.
// The encoder adds the types and topics of the messages and why they counted as similar, which no frame says.
// Package dissect divides the rebuilt packets into layers.
//
// The JSON fields of the types in this file are the output of "sheaf inspect --json". Text from packets has at most
// 1,024 bytes, and bytes that are not UTF-8 are written as \xNN.
//
// Users publish this output, so it has only the bodies of the messages that are known to carry an application's data.
// Describer.AllBytes lifts that rule.
//
// # Limitations
//
//   - Only packets are numbered. Wireshark's numbers are higher if it also lists other records of a pcapng file, such
//     as journal entries.
//   - A message that crosses TCP segments has its type and topic under "sent once", but its packets are not dissected
//     further.
//   - A topic is the one by which the codec compares messages. For example, all inboxes of NATS count as _INBOX. The
//     responses of Kafka have no topic, so --topic does not count what consumers fetch.
//   - zstd compresses the literal bytes of a frame together, so their cost is divided by length, among the messages and
//     between header and body.
//   - The frames of split mode are not shown.
package framedesc

// A Frame describes one frame. All costs are in bytes, rounded to hundredths. Those of Overhead and of the Groups
// add up to BytesFrame.
type Frame struct {
	Number     uint64   `json:"frame"`   // Number counts the frames of both directions, from 1.
	Seconds    float64  `json:"seconds"` // Seconds is when it was sent, after the first packet of the capture.
	Direction  string   `json:"direction"`
	Reason     string   `json:"reason"`
	Packets    int      `json:"packets"`
	BytesIn    int      `json:"bytes_in"`
	BytesFrame int      `json:"bytes_frame"`
	Overhead   Overhead `json:"overhead"`
	Groups     []Group  `json:"groups"`
}

// Overhead has the costs that belong to no group.
type Overhead struct {
	Framing float64 `json:"framing"` // Framing has the lengths and the digest.
	Head    float64 `json:"head"`    // Head has the clock, the acknowledgement of frames and the pairs of flows.
	// Rounding brings the control field to a whole number of bytes. It is negative if the final bits happen to be
	// zeros, which are not sent.
	Rounding float64 `json:"rounding"`
	Padding  float64 `json:"padding"` // Padding hides the frame's size, or pays for the decoder's work.
	// OtherGroups is the cost of the groups that --topic has removed from an opened frame.
	OtherGroups float64 `json:"other_groups,omitempty"`
}

// A Group describes packets that have the same payload, apart from fields such as a packet identifier.
type Group struct {
	Packets int     `json:"packets"`
	BytesIn int     `json:"bytes_in"`
	Cost    float64 `json:"cost"` // Cost is the sum of the costs below.

	Shared      Shared       `json:"shared"`
	Messages    []Message    `json:"messages"`
	Addresses   Addresses    `json:"addresses"`
	Differences []Difference `json:"differences"`

	// Rebuilt has the packets in the order of delivery. It is set only for the frame of Describer.Open.
	Rebuilt []Packet `json:"rebuilt,omitempty"`
}

// Shared describes the header fields that are sent once for a group.
type Shared struct {
	Cost float64 `json:"cost"`
	// Headers is the kind of the packets, such as "TCP over IPv4". It is Verbatim if they are not compressed.
	Headers   string `json:"headers"`
	Flags     string `json:"flags,omitempty"`
	Decrypted bool   `json:"decrypted,omitempty"` // Decrypted is set if the messages were taken out of TLS records.
	KeyBytes  int    `json:"key_bytes,omitempty"` // KeyBytes is the size of the TLS session keys that go with it.
	IsTCP     bool   `json:"-"`
}

// Verbatim is the Shared.Headers of a packet that is sent whole.
const Verbatim = "verbatim"

// A Message describes a message, or another piece of payload, that is sent once for a group.
type Message struct {
	Cost      float64 `json:"cost"`
	Protocol  string  `json:"protocol"` // Protocol is its name in the configuration, or "opaque".
	Type      string  `json:"type,omitempty"`
	Topic     string  `json:"topic,omitempty"`
	Continued bool    `json:"continued,omitempty"` // Continued is set for the later pieces of a message.
	Bytes     int     `json:"bytes"`               // Bytes excludes the fields that differ between the packets.
	// Body is empty if it is encrypted or hidden. With Describer.AllBytes, a type without
	// a body has all its bytes here.
	Body    string `json:"body,omitempty"`
	Coding  string `json:"coding"`            // Coding is one of the constants below.
	Similar string `json:"similar,omitempty"` // Similar says how the encoder found an earlier message.
	// Hidden is set if bytes were left out because they might hold a password.
	Hidden bool `json:"hidden,omitempty"`
	// BodyCost is the part of Cost for the body. The rest pays for the message's header, which includes the topic.
	BodyCost float64 `json:"body_cost"`

	BodyBytes  int    `json:"-"` // BodyBytes is the part of Bytes for the body.
	Identifies bool   `json:"-"` // Identifies is set in the one piece by which a message is counted.
	RawTopic   string `json:"-"` // RawTopic is for matching, and must not be shown. It is set even if Topic is hidden.
	OtherTopic string `json:"-"` // OtherTopic is a second name for matching, such as the other address of a link.

	isDoubtful bool // isDoubtful is set if the bytes may only resemble a message.
	mayBeLogin bool // mayBeLogin is set if it is published on a topic where a broker may take credentials.
}

// These are the values of Message.Coding.
const (
	Repeated = "repeated" // The message is a reference to an equal one.
	Changed  = "changed"  // The model has predicted it from a similar one.
	Modelled = "modelled" // The model has compressed it without a similar one.
	Copied   = "copied"   // Some or all of it is copied from earlier data.
	Literal  = "literal"  // Its bytes are in the frame, where zstd may have compressed them.
)

// Addresses describes the list of a group's flows.
type Addresses struct {
	Cost float64 `json:"cost"`
	// Listed counts the flows that were picked from a list that both gateways keep, and List names that list.
	Listed int    `json:"listed"`
	List   string `json:"list,omitempty"`
	New    int    `json:"new"` // New counts the flows that the other gateway did not know.
}

// These are the values of Addresses.List.
const (
	Recipients = "recipients" // These flows were in the last groups of similar packets.
	Owing      = "owing"      // These flows have received data that they have not acknowledged.
)

// A Difference describes one field that each packet of a group has for itself.
type Difference struct {
	Cost  float64 `json:"cost"`
	Field string  `json:"field"`
	// Predicted is set if the field cost less than a bit for the whole group, so that it had the likeliest values.
	Predicted bool `json:"predicted"`
}

// A Packet describes a rebuilt packet.
type Packet struct {
	Number int     `json:"number"` // Number is its position in the capture, from 1. Skipped packets count too.
	Bytes  int     `json:"bytes"`
	From   string  `json:"from,omitempty"` // From and To are empty for a verbatim packet.
	To     string  `json:"to,omitempty"`
	Layers []Layer `json:"layers"`
}

// A Layer describes one header of a Packet, or the body of a message.
type Layer struct {
	Name    string  `json:"name"`
	Bytes   int     `json:"bytes"`
	Summary string  `json:"summary,omitempty"` // Summary has the addresses, the ports, the type or the body.
	Topic   string  `json:"topic,omitempty"`
	Fields  []Field `json:"fields,omitempty"`
	// Decrypted is set if the layer lies inside the TLS records before it, whose Bytes include its own.
	Decrypted bool `json:"decrypted,omitempty"`
}

// A Field is one value in a Layer.
type Field struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}
