package socket

import (
	"encoding/binary"
	"time"
)

// Signals are small UDP datagrams that share the socket with QUIC and concern only the path.
// They are not authenticated, so they never prove that a peer is alive and never move a
// connection. They can only prompt an authenticated exchange. No reply is longer than its
// request. The first byte identifies the signal.
const (
	// Keepalive is one byte from the initiator, as in RFC 3948 section 2.3. The listener
	// replies with Notify unless it has a connection with that address.
	Keepalive = 0x20 + iota
	// Notify is one byte from the listener. It asks the initiator to check its connection,
	// or to make one.
	Notify
	// EchoRequest asks for an EchoReply, which differs only in this byte. See [Echo].
	EchoRequest
	EchoReply
	// KeyQuery is followed by an admission token. The listener replies with Notify if it
	// accepts the key that the token stands for.
	KeyQuery
)

// An Echo asks the listener to reply after a delay. A connection has one pending at a time.
//
//	type (1) | token (4) | delay in units of 500 ms (2, big-endian)
type Echo struct {
	Token EchoToken
	// Delay is rounded up on the wire and must not exceed nine hours.
	Delay time.Duration
}

// An EchoToken names a connection. Only its two ends can derive it.
type EchoToken [4]byte

const (
	echoLen  = 7
	echoUnit = 500 * time.Millisecond
)

// AppendEcho appends an EchoRequest or an EchoReply.
func AppendEcho(dst []byte, signal byte, e Echo) []byte {
	dst = append(append(dst, signal), e.Token[:]...)
	return binary.BigEndian.AppendUint16(dst, uint16((e.Delay+echoUnit-1)/echoUnit))
}

// ParseEchoRequest parses a whole datagram.
func ParseEchoRequest(b []byte) (e Echo, ok bool) {
	if len(b) != echoLen || b[0] != EchoRequest {
		return e, false
	}
	return Echo{EchoToken(b[1:]), time.Duration(binary.BigEndian.Uint16(b[5:])) * echoUnit}, true
}
