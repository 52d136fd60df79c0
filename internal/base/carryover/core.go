package carryover

import "time"

// A Core is what a gateway knows about a connection of split mode, beyond its stream.
type Core struct {
	Phase, Input, Output, PeerEnd, Server uint8
	EndedAt, PeerEndedAt, SentAt          Moment
	// IsInputCutOff and IsOutputCutOff are set if bytes from or for the host have been dropped.
	IsInputCutOff, IsOutputCutOff bool
	IsDisplaced, HasSeenReset     bool

	// Pending has the host's bytes that have been scanned, and wait for room in the stream or for a predecessor.
	Pending []byte
	// Given counts the stream's bytes that the host has been given, and Followed the next ones that MQTT has seen.
	Given      int64
	Followed   int
	HostHasAll bool

	Opening Opening
	// HiddenLengths has the length of each host's last write that looked like an encrypted keepalive.
	HiddenLengths [2]uint8

	MQTT MQTT
	// PingerHint is the peer's hint as MQTT knows it. HasHinted is set once MQTT has sent one.
	PingerHint uint16
	HasHinted  bool

	// Beats is nil once the connection can have no further ones. BeatHint is the last hint that they have sent.
	Beats    *Beats
	BeatHint uint16
	// CutAt is the offset at which the host's bytes have last filled the stream.
	CutAt int64

	Flow   Flow
	Finder Finder
	Meter  Meter
}

// An Opening is the search for a TLS handshake among a connection's first bytes.
type Opening struct {
	Seen, Banner int
	Last         uint32
	IsTLS        bool
}

// An MQTT is the state of the keepalive of MQTT over TCP.
type MQTT struct {
	State          uint8
	Sent, Received MQTTFramer
	// IsWithheld is set if the host's last byte may have begun a ping.
	IsWithheld bool

	Version              uint8
	ClientID             []byte
	KeepAlive            uint16 // KeepAlive is in seconds.
	IsPipelined, HasLeft bool
	AcceptedAt           Moment

	// Owed counts the pings or answers that the host has yet to get, and Awaited the answers that it owes the gateway.
	Owed, Awaited int
	// Silence is the host's current one, Longest its longest earlier one, and Pace the one that has been reported.
	Silence, Longest, Pace time.Duration

	HasPinged, IsSettled, IsStalled           bool
	IsSilent, WasSilent, WasOverdue, Enforces bool

	InFlight, Limit int
}

// An MQTTFramer is the position in one direction.
type MQTTFramer struct {
	Packet Packet
	// Kept is the start of a CONNECT or CONNACK, if Keeps is set. A password is overwritten with zeros.
	Kept  []byte
	Keeps bool
}

// A Flow is what decides how long the bytes of one host wait.
type Flow struct {
	Sent Bookmark
	// IsLoginOver is set once the silence that the other host tolerates is known, or cannot be found any more.
	// IsLoginRead is set if the login was understood, and IsLoginCut if a restart has interrupted it.
	IsLoginOver, IsLoginRead, IsLoginCut bool
	Interval, Timeout                    time.Duration

	HasRequested, IsOneWaySocket bool
	NATS                         *NATSRequests
	OneWay                       *OneWay
}

// A OneWay is the search for messages that nothing answers. Its arrays have the client's direction first.
type OneWay struct {
	IsServer     bool
	AnswersUntil Moment
	// Outer is the protocol on TCP, and Inner the one inside WebSocket.
	Outer, Inner OneWayLayer
	Frames       [2]MaskedPayload
}

// A MaskedPayload is the rest of a WebSocket frame.
type MaskedPayload struct {
	Left  int64
	Key   uint32
	Phase uint8
}

// A OneWayLayer is the position in one protocol.
type OneWayLayer struct {
	Dialect string
	// Memory has what the dialect has learnt from earlier units, as flags or sets of channels.
	Memory [4]uint64
	Units  [2]OneWayUnit
}

// A OneWayUnit is the rest of a unit, or the start of one whose Kind is not known yet.
type OneWayUnit struct {
	Head              []byte
	Kind              uint8
	Left              int64
	EndsAtNUL, IsCall bool
}

// A Bookmark is a protocol scanner's position. It has the fields of the type of that name in package parsers.
type Bookmark struct {
	Protocol string
	Primer   []byte
	Skip     int
	IsLost   bool
}

// A NATSRequests has the requests that a NATS host has been given.
type NATSRequests struct {
	Received Bookmark
	// Inboxes has hashes of reply subjects, in the order of their last use.
	Inboxes                               []uint64
	DoubtUntil                            Moment
	Pulls, HasUnreadable, HasSubscription bool
}

// A Finder is the search for retained messages among the bytes for a broker.
type Finder struct {
	Bookmark     Bookmark
	Unrecognised int
}
