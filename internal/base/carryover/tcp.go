package carryover

import "net/netip"

// A TCP is a connection of one of the gateway's stacks. The names in the comments are those of RFC 9293 section 3.3.1.
type TCP struct {
	Local, Remote netip.AddrPort
	// IsDialled is set if the stack has opened the connection.
	IsDialled bool

	SendUnacknowledged uint32 // SND.UNA
	SendWindow         uint32 // SND.WND, in bytes
	// InFlight has the bytes from SND.UNA to SND.NXT. The host may have received any of them.
	InFlight []byte
	// ReceiveNext follows the last byte that has arrived in order. Unlike RCV.NXT, it does not count a FIN.
	ReceiveNext uint32

	HasSentFIN, HasReceivedFIN bool
	// OwesWindow is set if the receive buffer was in use, so that the host may be waiting for a larger window.
	OwesWindow bool

	// These fields hold what the handshake has agreed on (RFC 7323 and RFC 2018).
	MaxPayload              int
	SendScale, ReceiveScale uint8
	HasSACK, HasTimestamps  bool
	// Clock is this end's timestamp when it was saved, and RecentClock the host's latest.
	Clock, RecentClock uint32
}
