package peering

import "time"

// State is the state of the link to a peer.
type State string

// The states of a link.
const (
	StateDown       State = "down"       // There is no connection.
	StateConnecting State = "connecting" // A handshake is in progress.
	StateUp         State = "up"         // The peer answers.
	StateSilent     State = "silent"     // The connection is kept, but the peer does not answer.
	StateRefused    State = "refused"    // The peer has proved its key and refused the last handshake.
	StateStandby    State = "standby"    // The peer is kept in reserve.
)

// CallStats counts the incoming handshakes of one transport by their result.
type CallStats struct {
	HalfOpen   int    `json:"half_open"`  // These are in progress.
	Accepted   uint64 `json:"accepted"`   // These proved a peer's key.
	Refused    uint64 `json:"refused"`    // These had an unknown key or protocol.
	Evicted    uint64 `json:"evicted"`    // These were ended to make room.
	Busy       uint64 `json:"busy"`       // These exceeded a limit.
	Unfinished uint64 `json:"unfinished"` // These timed out or were abandoned.
	Retries    uint64 `json:"retries"`    // This counts QUIC Retry packets, not handshakes.
}

// A RefusedCall is a connection from a gateway whose key is not configured. The client
// presented the key, but has not proven that it owns it.
type RefusedCall struct {
	At          time.Time `json:"at"`
	From        string    `json:"from"` // The IP address, without the port.
	Fingerprint string    `json:"fingerprint"`
}
