package pathrace

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"sheaf/netstack"
)

// This file keeps a client's new connection behind the upload of its previous one. The site has acknowledged those bytes,
// so the client has closed early. A broker would drop them when the new connection takes the session over.

const (
	// uploadPoll is how often a waiting client looks at the uploads.
	uploadPoll = 20 * time.Millisecond
	// A client stops waiting for an upload that has stood still for between minStall and maxStall.
	minStall, maxStall = 5 * time.Second, 30 * time.Second
	// slowestLink is in bytes per second. The repair of a lost segment waits in the link's queue, behind the other bytes.
	slowestLink = 2000
	// repairTimeouts allows for two retransmissions, of which the second waits twice as long, and for the answer.
	repairTimeouts = 4
)

// An endingHost is a client's connection that shows its FIN or its reset before the bytes ahead of that have been read.
type endingHost interface{ HasPeerEnded() bool }

// A countingLeg is a leg that knows how many of its bytes may still be on their way.
type countingLeg interface{ Unacknowledged() int }

// A timedLeg is a TCP connection that shows its retransmission timeout, without any backoff.
type timedLeg interface{ RetransmissionTimeout() time.Duration }

// An upload is the last reading of how many bytes a connection's leg holds, and when that number last changed.
type upload struct {
	held    int
	movedAt time.Duration
	// most is the highest reading. TCP may not have measured yet how long so many bytes wait in the link's queue.
	most int
}

// hasStalled reports whether TCP has had its chance to move the upload. A queue that has drained long ago, or that other
// connections have built, can still determine its timeout. That is 0 if it is unknown. TCP may repeat nothing before
// backoffEnd.
func (u upload) hasStalled(now, timeout, backoffEnd time.Duration) bool {
	queueTime := time.Duration(u.most) * time.Second / slowestLink
	due := max(u.movedAt, backoffEnd) + max(queueTime, repairTimeouts*timeout, minStall)
	return now >= min(due, u.movedAt+maxStall)
}

// awaitUploads returns once the connections that a request's client has ended have delivered their bytes, or those have
// stalled. It reports false if the client has given the request up meanwhile.
func (s *Server) awaitUploads(ctx context.Context, r netstack.Request) bool {
	client, _ := r.Addrs()
	if r, ok := r.(abandonable); ok {
		var cancel context.CancelFunc
		ctx, cancel = r.WhileWanted(ctx)
		defer cancel()
	}
	for slices.ContainsFunc(s.deliveringConns(client.Addr()), (*conn).isUploading) {
		if !sleep(ctx, uploadPoll) {
			return false
		}
	}
	return true
}

// isBehindUpload reports whether no leg may have the client's first bytes yet. [Server.awaitUploads] does not wait for
// a tunnel that is down, but the tunnel may have returned since then. The races that have waited for the tunnel reach it
// in any order, so a race also waits for the login of an earlier one.
func (c *conn) isBehindUpload(link conditions) bool {
	hasMetOutage := link.down || link.upSince >= c.began
	isTunnelDelivering := !link.down || c.race.tunnel.isOpen()
	if !hasMetOutage || !isTunnelDelivering || c.race.tunnel.hasBytes {
		return false
	}
	holdsEarlierLogin := func(other *conn) bool { return other.began < c.began && other.holdsLogin.Load() }
	if len(c.server.connsOf(c.client.Addr(), holdsEarlierLogin)) > 0 {
		return true
	}
	isInTunnel := func(other *conn) bool { return other.path == pathTunnel }
	return slices.ContainsFunc(c.server.connsOf(c.client.Addr(), isInTunnel), (*conn).isUploading)
}

// followSplitUpload informs the race of an upload in split mode, which only a leg in the tunnel would follow by itself.
// That leg cannot even open meanwhile if the client has reused its port.
func (c *conn) followSplitUpload(now time.Duration, link conditions) {
	c.race.hasUploadAhead = false
	if link.down || c.race.tunnel.isOpen() {
		return
	}
	cfg := &c.server.cfg
	if pause, hasUpload := cfg.Tunnel.UploadPause(c.client.Addr(), cfg.Address); hasUpload {
		c.race.hasUploadAhead, c.race.uploadMovedAt = true, now-pause
	}
}

// isUploading reports whether the client has ended the connection, and its bytes are still moving towards the server.
func (c *conn) isUploading() bool {
	l := c.carrying.Load()
	if l == nil { // The end of the race bounds this wait.
		return c.holdsUpload.Load() && (c.hasClientEnded.Load() || c.hasHostEnded())
	}
	if _, isSplit := l.stream.(attacher); isSplit { // Split mode keeps the order itself.
		return false
	}
	// The relay notices the client's end only after it has passed all bytes to the leg.
	isRelayed := c.hasClientEnded.Load()
	if !isRelayed && !c.hasHostEnded() {
		return false
	}
	held := 0
	if counting, ok := l.stream.(countingLeg); ok {
		held = counting.Unacknowledged()
	}
	if isRelayed && held == 0 {
		return false
	}
	var timeout time.Duration
	if timed, ok := l.stream.(timedLeg); ok {
		timeout = timed.RetransmissionTimeout()
	}
	s, now := c.server, c.server.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if held != c.upload.held || c.upload.movedAt == 0 {
		c.upload = upload{held: held, movedAt: now, most: max(c.upload.most, held)}
	}
	return !c.upload.hasStalled(now, timeout, s.history.backoffEnd(c.began))
}

// deliveringConns returns a client's connections whose path is not known to be down.
func (s *Server) deliveringConns(client netip.Addr) []*conn {
	s.observe()
	return s.connsOf(client, func(c *conn) bool {
		return c.path == pathDirect || c.path == pathUndecided && c.holdsUpload.Load() || c.path != pathEnded && !s.history.down
	})
}

// connsOf returns those of a client's connections that keep selects. It calls keep under the server's lock.
func (s *Server) connsOf(client netip.Addr, keep func(*conn) bool) (all []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.client.Addr() == client && keep(c) && !s.isClosed {
			all = append(all, c)
		}
	}
	return all
}

// hasHostEnded reports whether the client's TCP has sent its FIN or a reset.
func (c *conn) hasHostEnded() bool {
	host := c.ending.Load()
	return host != nil && (*host).HasPeerEnded()
}
