package tunnel

import "sheaf/tunnel/peering"

// This file exports the names of package peering, which has their fields and methods.

// PeerConfig describes another gateway by its Name, Fingerprints and Endpoint. See [peering.PeerConfig].
type PeerConfig = peering.PeerConfig

// Carrier identifies the transport protocol between two gateways. See [peering.Carrier].
type Carrier = peering.Carrier

// The transports.
const (
	QUIC  = peering.QUIC  // QUIC version 1 over UDP (RFC 9000)
	TLS   = peering.TLS   // TLS 1.3 over TCP
	Plain = peering.Plain // TCP with neither encryption nor authentication
)

// ParseCarrier is the inverse of [peering.Carrier.String]. Case does not matter.
func ParseCarrier(s string) (Carrier, error) { return peering.ParseCarrier(s) }

// Class is the kind of traffic on a lane. See [peering.Class].
type Class = peering.Class

// The classes, and their number.
const (
	ClassMessages = peering.ClassMessages // pub-sub messages and control
	ClassBulk     = peering.ClassBulk     // everything else
	NumClasses    = peering.NumClasses
)

// State is the state of the link to a peer. See [peering.State].
type State = peering.State

// The states of a link.
const (
	StateDown       = peering.StateDown       // There is no connection.
	StateConnecting = peering.StateConnecting // A handshake is in progress.
	StateUp         = peering.StateUp         // The peer answers.
	StateSilent     = peering.StateSilent     // The connection is kept, but the peer does not answer.
	StateRefused    = peering.StateRefused    // The peer has proved its key and refused the last handshake.
	StateStandby    = peering.StateStandby    // The peer is in ModeStandby.
)

// CallStats counts the incoming handshakes of one transport by their result. See [peering.CallStats].
type CallStats = peering.CallStats

// A RefusedCall is a connection from a gateway whose key is not configured. See [peering.RefusedCall].
type RefusedCall = peering.RefusedCall
