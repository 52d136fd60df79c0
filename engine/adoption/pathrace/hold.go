package pathrace

import "time"

// This file keeps a client's new connection behind the bytes of its earlier ones.
// The site has acknowledged those bytes, and a broker would drop them when the new connection takes the session over.

const (
	// uploadPoll is how often a waiting race looks at the earlier connections.
	uploadPoll = 20 * time.Millisecond
	// maxStall is how long an upload may stand still before a new connection overtakes it. It allows for TCP's
	// retransmissions on a slow link, and for its backoff after a short outage.
	maxStall = 30 * time.Second
)

// A hold is the set of paths that a race may neither dial nor use yet.
type hold uint8

const (
	holdTunnel hold = 1 << iota
	// holdDirect also stops the race's timers, which count the time until it falls back.
	holdDirect

	holdNone hold = 0
	holdBoth      = holdTunnel | holdDirect
)

func (h hold) has(path hold) bool { return h&path != 0 }

// An upload records the number of unacknowledged bytes in a connection's leg at the last poll,
// and when that number last changed.
type upload struct {
	held    int
	movedAt time.Duration
}

// hold returns the paths on which the connection would overtake bytes of the client's earlier connections.
// The race calls it before each step.
func (c *conn) hold(link conditions) (h hold) {
	cfg := &c.server.cfg
	pause, hasUpload := cfg.Tunnel.UploadPause(c.client.Addr(), cfg.Address)
	if hasUpload && !link.down && pause < maxStall { // Split mode keeps the order inside the tunnel itself.
		h = holdDirect
	}
	if c.race.tunnel.hasBytes {
		return h
	}
	isTunnelUp := !link.down || c.race.tunnel.isOpen()
	for _, other := range c.predecessors() {
		switch {
		case other.holdsBytes.Load(): // The end of the other race bounds this wait.
			// Several programs can share the address. If the tunnel fails for all of them, they fall back concurrently.
			couldUseTunnel := isTunnelUp && c.race.tunnel.state != attemptDialling
			if couldUseTunnel || other.isEnding() {
				return holdBoth
			}
			h |= holdTunnel
		case (isTunnelUp || other.isDirect) && other.isUploading():
			return holdBoth
		}
	}
	return h
}

// A predecessor is an earlier connection from the same address, which the gateway has not reset, and whose
// bytes can be overtaken.
type predecessor struct {
	*conn
	isDirect bool
}

func (c *conn) predecessors() (all []predecessor) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	for _, other := range c.server.conns.unordered[c.client.Addr()] {
		if other == c {
			break
		}
		if other.path != pathEnded {
			all = append(all, predecessor{other, other.path == pathDirect})
		}
	}
	return all
}

// isUploading reports whether the client has ended the connection, and a TCP leg is still delivering its bytes.
func (c *conn) isUploading() bool {
	l := c.carrying.Load()
	if l == nil || l.stream.KeepsOrder() || !c.isEnding() {
		return false
	}
	// The relay notices the client's end only after it has passed all bytes to the leg.
	isRelayed := c.hasClientEnded.Load()
	held := l.stream.Unacknowledged()
	if isRelayed && held == 0 {
		return false
	}
	s := c.server
	now := c.server.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if held != c.upload.held || c.upload.movedAt == 0 {
		c.upload = upload{held: held, movedAt: now}
	}
	return now-c.upload.movedAt < maxStall
}

// isEnding reports whether the client has sent its FIN or a reset, even if the relay has not read that far.
func (c *conn) isEnding() bool {
	host := c.accepted.Load()
	return c.hasClientEnded.Load() || (host != nil && (*host).HasPeerEnded())
}
