package carryover

import "time"

// A Beats is the state of the keepalives of AMQP, STOMP, NATS and WebSocket. Its arrays have an element for the protocol
// on TCP, and one for that inside WebSocket.
type Beats struct {
	Sent, Received BeatFramer
	Sources        [2]BeatSource
	Echoes         [2]BeatEcho
	PeerFlags      [2]bool

	HasPinged                      bool
	SentPayloads, ReceivedPayloads PingPayloads
	// LastShort is the host's last message that may be a heartbeat of an unknown protocol. One has been suspected since
	// SuspectedAt.
	LastShort                ShortMessage
	LastShortAt, SuspectedAt Moment

	// Withheld has the host's last bytes while they may begin a beat, and Owed what the host gets before further bytes.
	Withheld, Owed []byte
}

// A BeatFramer is the position in one direction.
type BeatFramer struct {
	Cutters      [2]BeatCutter
	IsCompressed bool
	// Seen counts the bytes of the current outer unit.
	Seen int64

	// The other fields describe the current or last WebSocket frame with data, of whose payload Left bytes are to come.
	Left                int64
	Key                 uint32
	First, Phase        uint8
	IsWhole, IsFragment bool
	Short               ShortMessage
}

// A ShortMessage describes a WebSocket message that may be a heartbeat.
type ShortMessage struct {
	Length    int
	Checksum  uint32
	IsOneByte bool
}

// A BeatCutter is the position in one layer of one direction.
type BeatCutter struct {
	// Dialect names the protocol. Until that is known, Opening has the first bytes.
	Dialect string
	Opening []byte
	IsLost  bool

	IsInside, IsMidMessage       bool
	AnnouncesBeats, IgnoresPongs bool
	// The next Skip bytes are only counted. If EndsUnit is set, they end a unit, and EndsMidMessage then replaces IsMidMessage.
	Skip                     int64
	EndsUnit, EndsMidMessage bool

	Scanner BeatScanner
}

// A BeatScanner is the state of a dialect's scanner.
type BeatScanner struct {
	// Stage says which part of the protocol comes next, and Head has the bytes of that part that the scanner still needs.
	Stage uint8
	Head  []byte

	Length       int64 // Length is the content-length of STOMP.
	HasExtension bool  // HasExtension is set by a WebSocket upgrade.
	// Partials has AMQP's unfinished messages. IsUnsure is set if some could not be listed.
	Partials []PartialMessage
	IsUnsure bool
}

// A PartialMessage is an AMQP message whose last frame has not come.
type PartialMessage struct {
	Channel uint16
	Handle  uint32
	Missing uint64
}

// A BeatSource describes the beats of the host at this end.
type BeatSource struct {
	// Pace is that at which the peer repeats them. Longest is the host's longest recent silence.
	Pace    uint8
	Longest time.Duration
	Size    int
	HasSent bool
	Crossed PingLedger
}

// A BeatEcho describes the beats that this gateway repeats.
type BeatEcho struct {
	Pace, Opcode, Supply uint8
	Size                 int
	Token                []byte
	Asked                PingLedger
	IsStalled            bool

	// These say how the host answers WebSocket's pings.
	InARow                          int64
	IsAnswered, WasRemoved, WasLate bool
	Delay                           time.Duration
	SlowPings                       int
}

// A PingLedger lists unanswered pings in order.
type PingLedger struct {
	Runs          []PingRun
	HasOverflowed bool
}

// A PingRun is a sequence of equal pings. IsOwn is set if the gateway has inserted them.
type PingRun struct {
	Token []byte
	IsOwn bool
	Count int64
}

// A PingPayloads has what the payloads of one host's WebSocket beats have shown.
type PingPayloads struct {
	Last                                     []byte
	Meaning                                  uint8
	HasLast, HasChanged, HadPayload, HasStep bool
	Step                                     [4]uint8
	Scores                                   [4]int8
}
