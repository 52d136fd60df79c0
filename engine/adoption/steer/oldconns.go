package steer

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
)

// This file resets the server's end of the direct connections that the gateway resets at their clients. The server
// would otherwise keep each one until its keepalive expires, give it a share of the messages, and publish its will
// after the client's new login.
//
//  1. Before the rules change, noteOld records the kernel's connections with their NAT.
//  2. A client's first steered segment has the sequence numbers, which takeOld records.
//  3. The site's next step resets the server and then the client, so the reset is ahead of the new login.

const (
	// The server is sent serverResets resets, roundTime apart, because nothing confirms them.
	serverResets = 3
	// resetsPerStep keeps a step short, however many clients there are.
	resetsPerStep = 64
	// oldConnLifetime is how long a client may sleep. It exceeds 1.5 times the longest keepalive of MQTT.
	oldConnLifetime = 28 * time.Hour
)

// An oldConn is a direct connection that its server may still have.
type oldConn struct {
	// conn has the NAT that the connection had before it was steered.
	conn hostconns.Conn
	// listedAt is when the kernel listed the connection, or zero if only a segment has shown it.
	listedAt time.Duration
	// next and acked are the sequence numbers that the server and the client expect.
	next, acked uint32
	// due is the time of the server's next reset, or zero until the client has sent a segment. sent counts the resets.
	due  time.Duration
	sent int
	// isClientOpen is set while the client waits for its own reset.
	isClientOpen bool
}

func (o *oldConn) isDue(now time.Duration) bool { return o.due != 0 && o.due <= now }

// An oldTable holds the old connections to one server, by their clients. The zero value is empty.
type oldTable struct {
	conns map[netip.AddrPort]oldConn
	// hasUnlisted is set if the kernel may not list all direct connections.
	hasUnlisted bool
}

// put stores a connection, and reports whether there was room. Beyond maxFlows, only the clients are reset.
func (t *oldTable) put(o oldConn) bool {
	if t.conns == nil {
		t.conns = map[netip.AddrPort]oldConn{}
	}
	if _, known := t.conns[o.conn.Client]; !known && len(t.conns) >= maxFlows {
		return false
	}
	t.conns[o.conn.Client] = o
	return true
}

// expire forgets the connections whose clients have sent nothing for oldConnLifetime.
func (t *oldTable) expire(now time.Duration) {
	maps.DeleteFunc(t.conns, func(_ netip.AddrPort, o oldConn) bool {
		return o.due == 0 && now-o.listedAt > oldConnLifetime
	})
}

// takeDue returns the connections of which either end must be reset now, and counts those resets as sent. It also
// returns when the next ones are due.
func (t *oldTable) takeDue(now time.Duration) (due []oldConn, deadline time.Duration) {
	deadline = never
	for client, o := range t.conns {
		switch {
		case o.due == 0:
			// A reset needs the sequence numbers, which only the client's next segment will show.
			continue
		case !o.isDue(now) && !o.isClientOpen:
			// Only the server's resets are spaced. A client that has sent another segment gets its reset at once.
			deadline = min(deadline, o.due)
			continue
		case len(due) == resetsPerStep:
			return due, now
		}

		due = append(due, o)
		o.isClientOpen = false
		if o.isDue(now) {
			o.due = now + roundTime
			o.sent++
		}
		if o.sent == serverResets {
			delete(t.conns, client)
			continue
		}
		t.conns[client] = o
		deadline = min(deadline, o.due)
	}
	return due, deadline
}

// noteOld records direct connections, which must have been listed before the rules. The parameter earlier is the plan
// that the rules have followed so far. The caller holds the site's lock.
func (s *Site) noteOld(now time.Duration, v *server, conns []hostconns.Conn, earlier Plan) {
	if s.cfg.Direct == nil {
		return
	}
	hasUnlisted := slices.ContainsFunc(v.plan.Sources, func(source netip.Prefix) bool {
		return s.cfg.Direct.MayBeUnlisted(firstHost(source), v.address)
	})

	v.mu.Lock()
	defer v.mu.Unlock()
	v.old.hasUnlisted = hasUnlisted
	v.old.expire(now)
	for _, c := range conns {
		// A connection in the tunnel has no NAT, so its private address must not leave the site.
		isPublic := c.Client.Addr().Is6() && !c.Client.Addr().IsPrivate()
		mayBeLost := v.orphaned.mayHaveSteered(c) && !isPublic
		mayBeForgotten := v.flows.incomplete && earlier.mayHaveSteered(c)
		// The site removes a connection's NAT from the kernel, so only an earlier record still has it.
		_, isNoted := v.old.conns[c.Client]
		hasLostNAT := isNoted && !c.Translated.IsValid()
		if !mayBeLost && !mayBeForgotten && !hasLostNAT {
			v.old.put(oldConn{conn: c, listedAt: now})
		}
	}
}

// firstHost returns an address that a client in a source can have.
func firstHost(source netip.Prefix) netip.Addr {
	if source.IsSingleIP() {
		return source.Addr()
	}
	return source.Addr().Next()
}

// takeOld reports whether a segment belongs to an old connection, and leaves the answer to the site's next step.
// The segment's connection must not be in the flow table. The caller holds mu.
func (s *server) takeOld(now time.Duration, client netip.AddrPort, segment header.TCP) bool {
	isReset := segment.Flags().Contains(header.TCPFlagRst)
	isAck := segment.Flags().Contains(header.TCPFlagAck)
	if (!isReset && !isAck) || tcpsegment.RefusesSYN(segment) {
		return false
	}

	o, isNoted := s.old.conns[client]
	if !isNoted {
		isSteeredDevice := s.selects(client.Addr()) && !s.guests.Has(client.Addr())
		if !s.old.hasUnlisted || !isSteeredDevice || isReset || s.flows.incomplete {
			return false
		}
		o.conn = hostconns.Conn{Client: client, Server: s.address, Target: s.address}
	}

	// Later segments follow bytes that the server has not received. A reset answers the server, so its number is exact.
	next := segment.SequenceNumber()
	if o.due == 0 || (isReset && next != o.next) {
		o.next = next
		o.due = now
	}
	if isAck {
		o.acked = segment.AckNumber()
	}
	o.isClientOpen = o.isClientOpen || !isReset
	return s.old.put(o)
}

// resetOld sends the resets that are due, and returns when it must be called again. The caller holds the site's lock.
func (s *Site) resetOld(now time.Duration, v *server) (deadline time.Duration) {
	v.mu.Lock()
	due, deadline := v.old.takeDue(now)
	v.mu.Unlock()

	for _, o := range due {
		// A program on this host is reset first, because its socket has the addresses that the server's reset needs.
		isOwn := s.cfg.IsOwn(o.conn.Client.Addr())
		if isOwn {
			s.resetOldClient(o)
		}
		if o.isDue(now) && s.wasDirect(o) {
			s.resetOldServer(v, o)
		}
		if !isOwn {
			s.resetOldClient(o)
		}
	}
	return deadline
}

// wasDirect reports whether a connection's packets have left the site as they are recorded. It asks again about an
// unlisted connection, because noteOld has tested only one address of each source, and a NAT rule may be newer.
func (s *Site) wasDirect(o oldConn) bool {
	client := o.conn.Client.Addr()
	return o.listedAt != 0 || (!s.cfg.IsOwn(client) && s.cfg.Direct.MayBeUnlisted(client, o.conn.Server))
}

func (s *Site) resetOldClient(o oldConn) {
	if o.isClientOpen {
		s.cfg.ToClient(netstack.AppendReset(nil, o.conn.Server, o.conn.Client, o.acked))
	}
}

// resetOldServer sends the server one reset. Only a server's first failure is logged above the debug level.
func (s *Site) resetOldServer(v *server, o oldConn) {
	err := s.cfg.Direct.Reset(o.conn, o.next, o.acked)
	if err == nil {
		return
	}
	level := slog.LevelInfo
	if v.hasLoggedOld {
		level = slog.LevelDebug
	}
	v.hasLoggedOld = true
	s.cfg.Log.Log(context.Background(), level,
		"an adopted server may keep a device's direct connection until its keepalive expires",
		"server", v.address, "err", err)
}
