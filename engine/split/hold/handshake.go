// Package idletime reads from a connection's handshake how long each host may be silent.
//
// A host sends no keepalives while it sends messages. If a gateway held those messages for too long, the other host
// would therefore end the connection. The package knows AMQP 0-9-1, AMQP 1.0 and STOMP,
// also inside WebSocket, and MQTT inside WebSocket.
// MQTT over TCP needs no limit, because the broker's gateway pings in the client's place.
// The package has no goroutine, clock or I/O.
//
// # Limitations
//
// A connection has no known limit if it begins with a PROXY header, if WebSocket compresses its handshake, or if
// that handshake exceeds maxBytes or maxWrites.

package hold

import (
	"errors"
	"time"

	"sheaf/parsers"
)

const (
	// maxBytes is how many bytes of each direction are kept.
	maxBytes = 16 << 10
	// maxWrites bounds the work, because the handshake is parsed again after each write.
	maxWrites = 256
)

// A Limit says how long one host may be silent. The zero value means that no limit is known.
type Limit struct {
	Interval time.Duration // Interval is the usual time between the keepalives of an idle host.
	Timeout  time.Duration // Timeout is the shortest silence after which the other host may end the connection.
}

// limits has the Limit of each host.
type limits struct{ client, server Limit }

// A Handshake follows the first bytes of a connection for one of its hosts. The zero value is ready for use.
type Handshake struct {
	client, server []byte // These are owned, and have what each host has sent.
	writes         int
	isClient       bool // isClient is set if the host has spoken first, as the clients of all these protocols do.
	isOver         bool
	isRead         bool
	limit          Limit
}

// Limit returns the host's limit. It is zero until the handshake is complete.
func (h *Handshake) Limit() Limit { return h.limit }

// IsRead reports whether the handshake was understood to its end. A zero Limit then means that the host has none.
func (h *Handshake) IsRead() bool { return h.isRead }

// Sent takes the host's next bytes, which are borrowed for the call.
func (h *Handshake) Sent(b []byte) { h.add(b, true) }

// Received takes the other host's next bytes, which are borrowed for the call.
func (h *Handshake) Received(b []byte) { h.add(b, false) }

func (h *Handshake) add(b []byte, isSent bool) {
	if h.isOver || len(b) == 0 {
		return
	}
	if h.writes == 0 {
		h.isClient = isSent
	}
	h.writes++
	kept := &h.server
	if isSent == h.isClient {
		kept = &h.client
	}
	*kept = append(*kept, b[:min(len(b), maxBytes-len(*kept))]...)
	both, err := parse(h.client, h.server)
	if errors.Is(err, parsers.ErrCut) && h.writes < maxWrites && len(*kept) < maxBytes {
		return
	}
	limit := both.server
	if h.isClient {
		limit = both.client
	}
	*h = Handshake{isOver: true, isRead: err == nil, limit: limit}
}
