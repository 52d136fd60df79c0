package pathrace

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/ways/dialogue"
)

// This file keeps a connection off the direct path if its client lacks that path, or may use it only with TLS.
// Such a connection is confined to the tunnel: it never falls back, and no outage resets it.

// An Access says which of a client's connections may take the direct path. A higher one permits less.
type Access uint8

// These are the levels of access.
const (
	AccessAll Access = iota
	AccessTLS
	AccessNone
)

// A Gate decides which clients have a direct path.
type Gate interface {
	// Access may read the host's routes and firewall, so a Server calls it only when it needs the direct path.
	Access(client netip.AddrPort) Access
}

// Traffic is the set of the kinds of connection that clients make to a server.
type Traffic uint8

// These are the kinds of connection. The zero value means that none is known.
const (
	TrafficTLS Traffic = 1 << iota
	TrafficUnencrypted
)

// Presume tells the server what is known about its traffic besides the connections that it sees itself.
// The traffic of an earlier run counts only until the first client has sent its bytes.
func (s *Server) Presume(earlier, expected Traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.traffic.earlier = earlier
	s.traffic.expected = expected
}

// SeenTraffic returns the kinds of connection that the server has seen, or else those of the earlier run.
func (s *Server) SeenTraffic() Traffic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.traffic.latest()
}

// A trafficRecord holds the evidence about a server's traffic.
type trafficRecord struct{ seen, earlier, expected Traffic }

func (r trafficRecord) latest() Traffic {
	if r.seen != 0 {
		return r.seen
	}
	return r.earlier
}

// knownTraffic returns all kinds of connection that the server is known to get.
func (s *Server) knownTraffic() Traffic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.traffic.latest() | s.traffic.expected
}

// noteTraffic records the kind of a connection.
func (s *Server) noteTraffic(kind Traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.traffic.seen |= kind
}

// kind returns the connection's kind, or zero while its first bytes do not show that.
func (c *conn) kind() Traffic { return Traffic(c.kindSeen.Load()) }

// classify follows the client's bytes until they show the connection's kind. It borrows b, and only the goroutine that
// relays the client's bytes may call it.
func (c *conn) classify(b []byte) {
	if c.kind() != 0 {
		return
	}
	c.head = append(c.head, b[:min(len(b), dialogue.MinGreetingLength-len(c.head))]...)

	kind := TrafficTLS
	switch {
	case !dialogue.MayBeTLS(c.head):
		kind = TrafficUnencrypted
	case len(c.head) < dialogue.MinGreetingLength:
		return
	}
	c.kindSeen.Store(uint32(kind))
	c.server.noteTraffic(kind)
}

// isBarred reports whether some access keeps a connection off the direct path. The server's other connections stand in
// for one whose kind is not known yet, so that a client is not accepted only to be turned away.
func (s *Server) isBarred(access Access, kind Traffic) bool {
	if kind == 0 && access == AccessTLS {
		kind = s.knownTraffic()
	}
	return access == AccessNone || (access == AccessTLS && kind == TrafficUnencrypted)
}

// screen holds a direct leg back until the client has begun a TLS handshake, if its access requires that.
// The race calls it before each step.
func (c *conn) screen(now time.Duration, link conditions) {
	c.race.awaitsTLS = false
	if !c.needsTLS || c.race.isConfined || c.kind() == TrafficTLS {
		return
	}

	// The hub would take an unused leg that ends any sooner for a probe.
	isOverdue := c.race.direct.isOpen() && now >= c.race.direct.ended+raceTime+raceTrips*link.rtt
	// A client of NATS begins its handshake only after the server's first line.
	waitsForServer := len(c.held) == 0 && c.race.direct.state == attemptAnswered
	isLate := waitsForServer || (len(c.held) == 0 && isOverdue)
	if isLate && c.server.knownTraffic()&TrafficTLS != 0 { // [serverEnd.Send] checks the first bytes when they come.
		return
	}

	if c.kind() == TrafficUnencrypted || waitsForServer || isOverdue {
		c.confine(now)
		return
	}
	c.race.awaitsTLS = true
}

// confine leaves a race only the tunnel, and ends its direct leg.
func (c *conn) confine(now time.Duration) {
	c.isConfined.Store(true)
	if c.direct != nil {
		c.direct.abort()
	}
	c.race.confine(now)

	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.plan = plan{}
}

// A sender is a connection in the tunnel, or one that has ended while split mode still holds its bytes.
type sender struct {
	client netip.AddrPort
	kind   Traffic
	// conn is nil if the connection has ended.
	conn *conn
}

// A survey says whether the site keeps any connection in the tunnel through an outage.
type survey struct {
	// outage and isBypassed are the state of the history for which the survey was made.
	outage     time.Duration
	isBypassed bool
	keepsSome  bool
}

// surveyOutage confines the connections in the tunnel that have no direct path. It does so before the probe, and again
// before the resets, because the host may have had no route the first time.
func (s *Server) surveyOutage(now time.Duration) {
	s.mu.Lock()
	next := survey{outage: s.history.since, isBypassed: s.history.isBypassed}
	probeAt, _ := s.outageTimes()
	if !s.history.down || s.isSurveyed() || now < probeAt {
		s.mu.Unlock()
		return
	}
	senders := s.senders()
	s.mu.Unlock()

	for _, from := range slices.DeleteFunc(senders, s.hasDelivered) {
		isConfined := from.conn != nil && from.conn.isConfined.Load()
		if from.kind == 0 && s.knownTraffic()&TrafficTLS == 0 { // Its next connection would not begin with TLS either.
			from.kind = TrafficUnencrypted
		}
		if !isConfined && !s.isBarred(s.cfg.Gate.Access(from.client), from.kind) {
			continue
		}
		next.keepsSome = true
		if from.conn != nil {
			from.conn.isConfined.Store(true)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.survey = next
}

// isSurveyed reports whether the survey is that of the history's present state. The caller holds mu.
func (s *Server) isSurveyed() bool {
	return s.survey.outage == s.history.since && s.survey.isBypassed == s.history.isBypassed
}

// senders lists the connections that may have bytes or a session in the tunnel. The caller holds mu.
func (s *Server) senders() (all []sender) {
	for c := range s.conns.all() {
		if c.path == pathTunnel || c.path == pathUndecided {
			all = append(all, sender{client: c.client, kind: c.kind(), conn: c})
		}
	}
	for _, d := range s.history.devices {
		if d.uploader.client.IsValid() {
			all = append(all, d.uploader)
		}
	}
	return all
}

// hasDelivered reports whether a connection has ended, and split mode holds none of its bytes.
func (s *Server) hasDelivered(from sender) bool {
	if from.conn != nil {
		return false
	}
	_, hasUpload := s.cfg.Tunnel.UploadPause(from.client.Addr(), s.cfg.Address)
	return !hasUpload
}
