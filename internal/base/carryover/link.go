package carryover

import (
	"net/netip"
	"time"
)

// A Link is a session of split mode, with its streams. The packages in engine/split describe the fields that they save.
// An enumeration is stored as the number that its package gives it.
type Link struct {
	Agreed, IsListener bool
	Heartbeat, RTT     time.Duration
	HeardAt            Moment

	// Serial and PeerSerial number the newest streams that this end and the peer have opened.
	Serial, PeerSerial uint32
	Streams            []Stream
	// Queue lists the streams that a new epoch must send again, in their order.
	Queue []Ref
	// Lost has the connections of earlier sessions that the peer has yet to hear of.
	Lost []Key

	// Unsent has the retained messages that wait for a frame, and Unread those that a broker is not known to have read.
	// Both are in the order of their arrival.
	Unsent, Unread []Retained
	// Trusted has the servers that have accepted their last connection.
	Trusted []netip.AddrPort
	Tally   Tally
}

// A Ref is one more than the index of a stream in [Link.Streams], or 0 for none.
type Ref int

// RefTo returns the Ref of the stream with the given index.
func RefTo(index int) Ref { return Ref(index + 1) }

// Index undoes RefTo.
func (r Ref) Index() int { return int(r) - 1 }

// Has reports whether r names one of the link's streams.
func (l *Link) Has(r Ref) bool { return 0 < r && int(r) <= len(l.Streams) }

// HasChains reports whether next names a stream or none for each stream, and never leads in a circle.
func (l *Link) HasChains(next func(*Stream) Ref) bool {
	reachedFrom := make([]Ref, len(l.Streams))
	for i := range l.Streams {
		start := RefTo(i)
		r := start
		for l.Has(r) && reachedFrom[r.Index()] == 0 {
			reachedFrom[r.Index()] = start
			r = next(&l.Streams[r.Index()])
		}
		if r != 0 && (!l.Has(r) || reachedFrom[r.Index()] == start) {
			return false
		}
	}
	return true
}

// A Key has the addresses of a stream's hosts, as they appear on the link.
type Key struct{ Local, Remote netip.AddrPort }

// A Retained is a retained MQTT message, between two offsets of its stream's bytes.
type Retained struct {
	Stream     Ref
	Topic      uint64
	Start, End int64
}

// A Stream is one connection between the two gateways. SPEC.md section 16 defines its positions.
type Stream struct {
	Key               Key
	IsOpener, IsAsked bool
	Outcome           uint8
	Serial            uint32
	// IsDetached is set once nothing more crosses the link, and IsClosed once this end's relay has finished.
	IsDetached, IsClosed bool
	// IsInFlight is set if the stream's last frame is unacknowledged.
	IsInFlight bool
	// IsParked is set if the peer has opened the stream during the restart. The next process connects it to its server.
	IsParked bool

	Out       SendHalf
	In        ReceiveHalf
	Hint      Hint
	ClientTLS ClientTLS
	Exchange  Exchange

	// The stream's bytes wait until Leader has sent all positions before LeaderEnd.
	Leader    Ref
	LeaderEnd int64

	// Core is nil unless a relay continues the stream. Place is nil unless a client's next connection may depend on it.
	Core  *Core
	Place *Place
}

// A SendHalf is the direction of a stream towards the peer.
type SendHalf struct {
	// Data has the unacknowledged ones of the bytes that Written counts, and Limit is the peer's credit for those.
	Data                        []byte
	Written, Limit              int64
	HasFIN, HasReset, IsRefusal bool
	// Acked is the first unacknowledged position, Next the next one to send, and Unsent the first that was never sent.
	Acked, Next, Unsent int64
}

// A ReceiveHalf is the direction of a stream from the peer.
type ReceiveHalf struct {
	// Data follows the bytes that Consumed counts. Next is the position that is expected.
	Data                          []byte
	Consumed, Next                int64
	HasFIN, HasReset, IsAbandoned bool
	Window, Limit                 int64
	OwesCredit                    bool
}

// A Hint has the values that the two ends of a stream have sent each other beside its bytes.
type Hint struct {
	Own, Peer      uint16
	IsUsed, IsOwed bool
}

// A ClientTLS is the opener's description of a handshake that it has terminated.
type ClientTLS struct {
	// Description is encoded as on the link. It is empty until the handshake has ended.
	Description                     []byte
	IsAnnounced, IsOwed, IsRejected bool
	ReplyAt                         int64
}

// An Exchange has the latest of the questions and answers that precede a stream's bytes.
type Exchange struct {
	Sent, Received uint16
	Own, Peer      []byte
	OwnState       uint8
	HasPeer        bool
}

// A Place is a connection's position among those of its client.
type Place struct {
	Stage                             uint8
	ClientID                          []byte
	IsMQTT, IsSuperseded, HasFollowed bool
	// These are set if the connection is the last one of its identifier, and the last that its address has closed.
	IsLastOfID, IsLastOfAddress bool

	// Follows is the client's earlier connection. While IsWaiting is set, the first bytes wait until it has written
	// LeadEnd bytes.
	Follows   Ref
	IsWaiting bool
	LeadEnd   int64
}
