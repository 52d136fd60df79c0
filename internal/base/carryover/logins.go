package carryover

import (
	"net/netip"
	"time"
)

// A Login is an open connection whose client doctor counts. It has no credentials.
type Login struct {
	// Local and Remote are the hosts as they appear on the link.
	Local, Remote netip.AddrPort
	IsLocalClient bool
	IsSplit       bool

	// IsAccepted is set if the broker was seen to let the client in. Otherwise the login was hidden.
	IsAccepted bool
	// ID is the client's MQTT identifier, if HasID is set.
	ID    string
	HasID bool

	Transport   uint8 // Transport has the values of package engine/observe/logins.
	Level       uint8 // Level is the MQTT protocol level, or 0.
	IsWebSocket bool

	// Acknowledged counts the messages that the broker has accepted, and Silence is the age of the last packet.
	Acknowledged uint64
	Silence      time.Duration
}
