// Package selector decides which of several equivalent hubs a site uses. It has no socket,
// goroutine or clock: the states of the links go in, and a mode for each link comes out.
//
//  1. While the selected hub is up, all others are on standby. A site never leaves a working hub.
//  2. Otherwise the others become candidates one after another, in the order of [Rank].
//  3. While one hub is connecting, the other candidates pause. A slow link thus carries one
//     handshake, and one hub announces the site.
//  4. The first hub that is up is selected. Until then the previous one keeps its connection,
//     because the outage may be on the site's own link.
package selector

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"sheaf/tunnel"
)

const (
	// A candidate has headStart plus two round trips to answer before the next one is added.
	headStart = time.Second
	// A connected hub has laneTime plus laneTrips round trips to bring its lanes up.
	laneTime  = 5 * time.Second
	laneTrips = 8
)

// Rank orders a site's hubs, lowest first. This is rendezvous hashing: sites spread evenly, and
// those of a failed hub spread evenly over the rest.
func Rank(site tunnel.Fingerprint, hub string) uint64 {
	sum := sha256.Sum256(append(site[:], hub...))
	return binary.BigEndian.Uint64(sum[:])
}

// State is how far the link to a hub has come.
type State uint8

// The states of a link.
const (
	Down      State = iota // The hub does not answer, or has not been asked.
	Refused                // The hub has turned the site away.
	Answered               // The hub has answered, and a handshake is running.
	Connected              // There is a connection, but a lane is down.
	Up                     // The hub carries packets.
)

// A Link is an observation of one hub.
type Link struct {
	State State
	RTT   time.Duration // RTT is zero if it is unknown.
}

// A Decision says what to do with the links.
type Decision struct {
	// Selected is the index of the hub that gets the site's packets.
	Selected int
	Modes    []tunnel.Mode
	// Recheck asks for a ping to the selected hub. Another hub has just answered, so the site's
	// own link may be back. A ping is quicker than that hub's handshake.
	Recheck bool
	// Deadline is when to call Step again at the latest, or zero.
	Deadline time.Time
}

// A Selector is the state machine for one group of hubs. It is not safe for concurrent use.
type Selector struct {
	hubs     []hub
	selected int
	rtt      time.Duration // rtt is the last round trip that was measured to any hub.
	// newest is the last hub that became a candidate, and added is when.
	newest int
	added  time.Time
}

type hub struct {
	state     State
	since     time.Time
	candidate bool
}

// New returns a selector for n hubs in order of preference, which begins with the selected one.
func New(now time.Time, n, selected int) *Selector {
	s := &Selector{hubs: make([]hub, n), selected: selected}
	s.addCandidate(now, selected)
	return s
}

// Step takes an observation of each hub. Call it after each change, and at the last deadline.
func (s *Selector) Step(now time.Time, links []Link) Decision {
	answered := s.observe(now, links)
	if up := slices.IndexFunc(s.hubs, func(h hub) bool { return h.candidate && h.state == Up }); up >= 0 {
		if s.hubs[s.selected].state != Up {
			s.selected = up
		}
		for i := range s.hubs {
			s.hubs[i].candidate = i == s.selected
		}
		s.added = time.Time{}
		return Decision{Selected: s.selected, Modes: s.modes(false)}
	}
	connecting, deadline := s.connecting(now)
	if !connecting {
		deadline = s.widen(now)
	}
	return Decision{Selected: s.selected, Modes: s.modes(connecting), Recheck: answered, Deadline: deadline}
}

// observe records the links, and reports whether a hub other than the selected one has just answered.
func (s *Selector) observe(now time.Time, links []Link) (answered bool) {
	for i, l := range links {
		if h := &s.hubs[i]; h.state != l.State {
			answered = answered || i != s.selected && h.state < Answered && l.State >= Answered
			h.state, h.since = l.State, now
		}
		if l.RTT > 0 {
			s.rtt = l.RTT
		}
	}
	return answered
}

// connecting reports whether a hub is worth waiting for, and until when. A handshake needs no
// deadline here, because the tunnel ends one that stalls.
func (s *Selector) connecting(now time.Time) (ok bool, deadline time.Time) {
	for _, h := range s.hubs {
		if limit := h.since.Add(laneTime + laneTrips*s.rtt); h.state == Connected && now.Before(limit) {
			return true, limit
		}
		ok = ok || h.state == Answered
	}
	return ok, time.Time{}
}

// widen adds the candidates that are due, and returns when the next one is.
func (s *Selector) widen(now time.Time) time.Time {
	for i, h := range s.hubs {
		if h.candidate {
			continue
		}
		if due := s.added.Add(headStart + 2*s.rtt); now.Before(due) && s.hubs[s.newest].state != Refused {
			return due
		}
		s.addCandidate(now, i)
	}
	return time.Time{}
}

func (s *Selector) addCandidate(now time.Time, i int) {
	s.hubs[i].candidate, s.newest, s.added = true, i, now
}

func (s *Selector) modes(connecting bool) []tunnel.Mode {
	modes := make([]tunnel.Mode, len(s.hubs))
	for i, h := range s.hubs {
		switch {
		case !h.candidate:
			modes[i] = tunnel.ModeStandby
		case connecting && h.state < Answered:
			modes[i] = tunnel.ModePaused
		}
	}
	return modes
}
