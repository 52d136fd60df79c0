package engine

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

const (
	// A host is silent after silentTries, the first of them silentAfter ago: a SYN and its
	// first repetition (RFC 6298 section 2.1), and time for an answer to that.
	silentTries, silentAfter = 2, 2 * time.Second
	// maxAwaited is how many hosts at each end are waited for. Past it the one with the
	// fewest tries gives way, so that a scan does not hide the broker.
	maxAwaited = 8
	// maxRuns is how many runs of a peer are remembered. Past it the oldest is forgotten.
	maxRuns = 8
)

// symptoms are Symptoms that are being collected. Times are the gateway's clock.
type symptoms struct {
	mu        sync.Mutex
	answered  uint64
	awaited   [2][maxAwaited]awaitedHost // by the direction of the tries; free without any
	refused   RefusedPacket
	refusedAt time.Duration
	runs      [][8]byte // instances of the peer, the present one last
	remote    string    // of that one
	clones    []string
	clonedAt  time.Duration
}

// opening tells whether a packet is a SYN or a ping, or what answers one.
func opening(h *ip.Header) (asks, answers bool) {
	switch b := h.Payload(); {
	case h.Fragment == ip.Later || len(b) == 0:
	case h.Proto == ip.TCP && len(b) > flagsAt:
		const syn, ack, rst = byte(parsers.FlagSYN), byte(parsers.FlagACK), byte(parsers.FlagRST)
		flags := b[flagsAt] & (syn | ack | rst)
		return flags == syn, flags == syn|ack || flags == rst|ack
	case h.Proto == ip.ICMP:
		return b[0] == echo4, b[0] == echoReply4
	case h.Proto == ip.ICMPv6:
		return b[0] == echo6, b[0] == echoReply6
	}
	return false, false
}

// see notes a packet that is carried. It takes no lock but for an opening, and does not allocate.
func (s *symptoms) see(now time.Duration, way tunnel.Direction, h *ip.Header) {
	asks, answers := opening(h)
	if !asks && !answers || h.Dst().IsMulticast() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if answers {
		s.answered++
		if place := s.place(now, 1-way, h.Src()); place.Host == h.Src() {
			*place = awaitedHost{}
		}
		return
	}
	place := s.place(now, way, h.Dst())
	if place.Host != h.Dst() {
		*place = awaitedHost{SilentHost: SilentHost{Host: h.Dst()}, first: now}
	}
	place.From, place.last = h.Src(), now
	place.Tries++
}

// place returns that of a host, or else the one that it would take.
func (s *symptoms) place(now time.Duration, way tunnel.Direction, host netip.Addr) *awaitedHost {
	least := &s.awaited[way][0]
	for i := range s.awaited[way] {
		h := &s.awaited[way][i]
		if now-h.last >= Recent {
			*h = awaitedHost{}
		}
		if h.Host == host {
			return h
		}
		if h.Tries < least.Tries || h.Tries == least.Tries && h.last < least.last {
			least = h
		}
	}
	return least
}

// refuse notes a packet that is not handed out.
func (s *symptoms) refuse(now time.Duration, p RefusedPacket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused, s.refusedAt = p, now
}

// greet notes which run of the peer said hello, and from where. A run that was ended by a
// restart never comes back: one that does so has a clone. It returns where the two are, if
// that is news.
func (s *symptoms) greet(now time.Duration, instance [8]byte, remote string) (news []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.Index(s.runs, instance); at >= 0 {
		if at < len(s.runs)-1 {
			both := []string{min(s.remote, remote), max(s.remote, remote)}
			if s.clones == nil || now-s.clonedAt >= Recent {
				news = both
			}
			s.clones, s.clonedAt = both, now
		}
		s.runs = slices.Delete(s.runs, at, at+1)
	} else if len(s.runs) == maxRuns {
		s.runs = slices.Delete(s.runs, 0, 1)
	}
	s.runs, s.remote = append(s.runs, instance), remote
	return news
}

// noteRun is told of a peer's hellos, and logs a cloned key.
func (g *Gateway) noteRun(p *peer, instance [8]byte) {
	remote := p.tunnel.Status().Remote
	if remote == nil || instance == [8]byte{} { // gone already, or no run of a gateway
		return
	}
	if at := p.symptoms.greet(time.Since(g.since), instance, remote.String()); at != nil {
		g.log.Warn("cloned key: two gateways take each other's place; give each a key of its own", "peer", p.name, "one", at[0], "other", at[1])
	}
}

// status returns what there is to tell now.
func (s *symptoms) status(now time.Duration) Symptoms {
	s.mu.Lock()
	defer s.mu.Unlock()
	silent := func(way tunnel.Direction) (hosts []SilentHost) {
		for _, h := range s.awaited[way] {
			if h.Tries >= silentTries && now-h.first >= silentAfter && now-h.last < Recent {
				hosts = append(hosts, h.SilentHost)
			}
		}
		return hosts
	}
	out := Symptoms{Answered: s.answered, SilentHere: silent(tunnel.Received), SilentThere: silent(tunnel.Sent)}
	if now-s.refusedAt < Recent {
		out.Refused = s.refused
	}
	if now-s.clonedAt < Recent {
		out.Clones = slices.Clone(s.clones)
	}
	return out
}

// awaitedHost is a host that has not replied yet, with the times of the first and last attempt.
type awaitedHost struct {
	SilentHost
	first, last time.Duration
}
