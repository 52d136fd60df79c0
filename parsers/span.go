package parsers

// A Span is a run of payload bytes that a Scanner found: a whole message, the part of a message that is in one
// segment, or unrecognised bytes. Spans tell the codec which bytes are worth comparing. They are only hints: a
// wrong span costs bytes on the link, but cannot corrupt a packet.
type Span struct {
	Len       int        // bytes of payload, always > 0
	At        int        // where the span starts inside its message; 0 at its first byte
	Protocol  ProtocolID // Opaque if the bytes are unrecognised
	Name      uint8      // the message type within its protocol; see Registry.MessageName
	Class     Class      // determines how long the message may be delayed for batching
	Encrypted bool       // the bytes from Body on are ciphertext, so searching for matches is useless
	Front     Front      // whether the message's header is split across spans
	Rescanned bool       // the bytes are resent or late
	Guessed   bool       // the message's start is a guess, so what looks like a topic may be a piece of a password
	Retained  bool       // the message is an MQTT PUBLISH that its broker keeps as the topic's last value
	Event     []byte     // the topic, subject or channel, or nil; borrowed until the flow's next Scan
	Key       uint64     // hash of protocol, type and topic; equal keys mean comparable messages; 0 if opaque
	Body      int        // offset of the message body in the span; Len if the span has no body bytes
	Lead      int        // bytes at the start of the span that only frame its message, such as a WebSocket header
	Holes     [MaxHoles]Hole
	NumHoles  int

	// MayHaveToken is set if the message may carry a credential, although its type does not say so.
	MayHaveToken bool

	// isUnfinished is set in the span with a message's topic if a Cutter expects more of that message.
	isUnfinished bool

	// OtherEvent is a second name that may be the topic instead of Event, such as the other address of an AMQP 1.0
	// link, or nil. It is not part of Key. The scanner owns the bytes, and never overwrites them.
	OtherEvent []byte
}

// EndsWithTopic reports whether a span has a topic, but no byte of a body.
func (sp *Span) EndsWithTopic() bool { return len(sp.Event) > 0 && sp.Body >= sp.Len }

// A Front reports whether a message's header, which includes its topic, is split across spans, and which part of
// it a span holds.
type Front uint8

const (
	FrontWhole   Front = iota // The header is not split, or it ended before this span.
	FrontCut                  // The header continues in a later span, so the topic is not known yet.
	FrontResumed              // The header began in an earlier span and ends here. This span has the topic.
)

// Identifies reports whether a span at this offset in its message is the one that has the message's type and
// topic. Counting these spans counts each message once.
func (f Front) Identifies(at int) bool { return f == FrontResumed || (f == FrontWhole && at == 0) }

// MaxHoles is the maximum number of per-flow fields in one span.
const MaxHoles = 6

// A Hole is a per-flow field: one that differs between the copies of a message that subscribers get, such as an
// MQTT packet identifier. The codec removes it before comparing bodies, and predicts it per flow.
//
// A HoleMask is always the first hole of its span. It means that the rest of the span is XORed with a repeating
// key, as in WebSocket. The other holes, the body and the topic then describe the unmasked bytes.
type Hole struct {
	Off int // offset inside the span
	// Len is the length in bytes: 1 to 8 for HoleBig, 1 to MaxHoleDigits for HoleDecimal, 1 to MaxHoleText for
	// HoleText, and 4 or 0 for HoleMask.
	Len     int
	Kind    HoleKind // how the field is encoded
	Counter uint8    // the per-flow counter that predicts the value, 0 to NumCounters-1
	Step    uint8    // the expected increment per message, 0 or 1; 0 for HoleText and HoleMask
	Phase   uint8    // for a HoleMask with Len 0, the index of the key byte that masks the first byte; else 0
	Key     uint32   // HoleMask: the key, its first byte the most significant; else 0
}

const (
	MaxHoleText   = 64 // the longest HoleText, in bytes
	MaxHoleDigits = 19 // the longest HoleDecimal; 19 digits always fit in 64 bits
)

// NumCounters is the number of counters that the codec keeps per flow to predict holes. A protocol that runs
// inside another, such as MQTT over WebSocket, must leave the last counter to the outer protocol.
const NumCounters = 4

// HoleKind is the encoding of a per-flow field.
type HoleKind uint8

const (
	HoleBig     HoleKind = iota // unsigned, network byte order
	HoleDecimal                 // ASCII digits, no sign, no leading zero
	HoleText                    // arbitrary bytes that are expected to repeat, such as a consumer tag
	HoleMask                    // a 4-byte masking key; Len is 0 if the key was in an earlier span
)

// Class determines how long a message may be delayed for batching. The engine sets the actual times.
type Class uint8

const (
	ClassData      Class = iota // may wait for the batching window
	ClassAck                    // an acknowledgement: may wait longer, to share a frame with data
	ClassUrgent                 // must not wait, such as a connect or an error
	ClassPing                   // a keepalive: may wait longest, if its flow has been idle
	ClassPong                   // a keepalive reply: waits for the replies to the pings that arrived in the same batch
	ClassHeartbeat              // a keepalive that is never used as a flush, so it may wait briefly even on a busy flow
	ClassEcho                   // the reply to a ClassHeartbeat, which no application is waiting for
)
