package hold

import (
	"errors"
	"time"

	"sheaf/parsers"
)

const (
	// maxHandshakeBytes is how many bytes of each direction are kept.
	maxHandshakeBytes = 16 << 10
	// maxHandshakeWrites bounds the work, because the handshake is parsed again after each write.
	maxHandshakeWrites = 256
)

// A SilenceLimit says how long one host may be silent. The zero value means that no limit is known.
type SilenceLimit struct {
	Interval time.Duration // Interval is the usual time between the keepalives of an idle host.
	Timeout  time.Duration // Timeout is the shortest silence after which the other host may end the connection.
}

// silenceLimits has the SilenceLimit of each host.
type silenceLimits struct{ client, server SilenceLimit }

// A Handshake follows the first bytes of a connection for one of its hosts. The zero value is ready for use.
type Handshake struct {
	client, server []byte // These are owned, and have what each host has sent.
	writes         int
	isClient       bool // isClient is set if the host has spoken first, as the clients of all these protocols do.
	isOver         bool
	isRead         bool
	isCut          bool // isCut is set if a restart has interrupted the handshake, so the limit may be any.
	limit          SilenceLimit
}

// Limit returns the host's limit. It is zero until the handshake is complete.
func (h *Handshake) Limit() SilenceLimit { return h.limit }

// IsRead reports whether the handshake was understood to its end. A zero limit then means that the host has none.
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
	*kept = append(*kept, b[:min(len(b), maxHandshakeBytes-len(*kept))]...)
	both, err := parseHandshake(h.client, h.server)
	if errors.Is(err, parsers.ErrCut) && h.writes < maxHandshakeWrites && len(*kept) < maxHandshakeBytes {
		return
	}
	limit := both.server
	if h.isClient {
		limit = both.client
	}
	*h = Handshake{isOver: true, isRead: err == nil, limit: limit}
}
