package routes

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"sheaf/tunnel"
)

// This file decides which of several equivalent hubs a site uses. It has no socket,
// goroutine or clock: the states of the links go in, and a mode for each link comes out.
//
//  1. While the selected hub is up, all others are on standby. A site never leaves a working hub.
//  2. Otherwise the others become candidates one after another, in the order of [rank].
//  3. While one hub is connecting, the other candidates pause. A slow link thus carries one
//     handshake, and one hub announces the site.
//  4. The first hub that is up is selected. Until then the previous one keeps its connection,
//     because the outage may be on the site's own link.

const (
	// A candidate has headStart plus two round trips to answer before the next one is added.
	headStart = time.Second
	// A connected hub has laneTime plus laneTrips round trips to bring its lanes up.
	laneTime  = 5 * time.Second
	laneTrips = 8
)

// rank orders a site's hubs, lowest first. This is rendezvous hashing: sites spread evenly, and
// those of a failed hub spread evenly over the rest.
func rank(site tunnel.Fingerprint, hub string) uint64 {
	sum := sha256.Sum256(append(site[:], hub...))
	return binary.BigEndian.Uint64(sum[:])
}

// linkState is how far the link to a hub has come.
type linkState uint8

// The states of a link.
const (
	linkDown      linkState = iota // The hub does not answer, or has not been asked.
	linkRefused                    // The hub has turned the site away.
	linkAnswered                   // The hub has answered, and a handshake is running.
	linkConnected                  // There is a connection, but a lane is down.
	linkUp                         // The hub carries packets.
)

// A hubLink is an observation of one hub.
type hubLink struct {
	State linkState
	RTT   time.Duration // RTT is zero if it is unknown.
}

// A selection says what to do with the links.
type selection struct {
	// Selected is the index of the hub that gets the site's packets.
	Selected int
	Modes    []tunnel.Mode
	// Recheck asks for a ping to the selected hub. Another hub has just answered, so the site's
	// own link may be back. A ping is quicker than that hub's handshake.
	Recheck bool
	// Deadline is when to call Step again at the latest, or zero.
	Deadline time.Time
}

// A selector is the state machine for one group of hubs. It is not safe for concurrent use.
type selector struct {
	hubs     []hubProgress
	selected int
	rtt      time.Duration // rtt is the last round trip that was measured to any hub.
	// newest is the last hub that became a candidate, and added is when.
	newest int
	added  time.Time
}

type hubProgress struct {
	state     linkState
	since     time.Time
	candidate bool
}

// newSelector returns a selector for n hubs in order of preference, which begins with the selected one.
func newSelector(now time.Time, n, selected int) *selector {
	s := &selector{hubs: make([]hubProgress, n), selected: selected}
	s.addCandidate(now, selected)
	return s
}

// Step takes an observation of each hub. Call it after each change, and at the last deadline.
func (s *selector) Step(now time.Time, links []hubLink) selection {
	answered := s.observe(now, links)
	if up := slices.IndexFunc(s.hubs, func(h hubProgress) bool { return h.candidate && h.state == linkUp }); up >= 0 {
		if s.hubs[s.selected].state != linkUp {
			s.selected = up
		}
		for i := range s.hubs {
			s.hubs[i].candidate = i == s.selected
		}
		s.added = time.Time{}
		return selection{Selected: s.selected, Modes: s.modes(false)}
	}
	connecting, deadline := s.connecting(now)
	if !connecting {
		deadline = s.widen(now)
	}
	return selection{Selected: s.selected, Modes: s.modes(connecting), Recheck: answered, Deadline: deadline}
}

// observe records the links, and reports whether a hub other than the selected one has just answered.
func (s *selector) observe(now time.Time, links []hubLink) (answered bool) {
	for i, l := range links {
		if h := &s.hubs[i]; h.state != l.State {
			answered = answered || (i != s.selected && h.state < linkAnswered && l.State >= linkAnswered)
			h.state = l.State
			h.since = now
		}
		if l.RTT > 0 {
			s.rtt = l.RTT
		}
	}
	return answered
}

// connecting reports whether a hub is worth waiting for, and until when. A handshake needs no
// deadline here, because the tunnel ends one that stalls.
func (s *selector) connecting(now time.Time) (ok bool, deadline time.Time) {
	for _, h := range s.hubs {
		if limit := h.since.Add(laneTime + laneTrips*s.rtt); h.state == linkConnected && now.Before(limit) {
			return true, limit
		}
		ok = ok || h.state == linkAnswered
	}
	return ok, time.Time{}
}

// widen adds the candidates that are due, and returns when the next one is.
func (s *selector) widen(now time.Time) time.Time {
	for i, h := range s.hubs {
		if h.candidate {
			continue
		}
		if due := s.added.Add(headStart + 2*s.rtt); now.Before(due) && s.hubs[s.newest].state != linkRefused {
			return due
		}
		s.addCandidate(now, i)
	}
	return time.Time{}
}

func (s *selector) addCandidate(now time.Time, i int) {
	s.hubs[i].candidate = true
	s.newest = i
	s.added = now
}

func (s *selector) modes(connecting bool) []tunnel.Mode {
	modes := make([]tunnel.Mode, len(s.hubs))
	for i, h := range s.hubs {
		switch {
		case !h.candidate:
			modes[i] = tunnel.ModeStandby
		case connecting && h.state < linkAnswered:
			modes[i] = tunnel.ModePaused
		}
	}
	return modes
}
