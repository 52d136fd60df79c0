package engine

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// A reach is to what a peer may send: the key of that name in its [[peer]].
type reach struct {
	places   [numPlaces]bool
	prefixes []netip.Prefix
	services []netip.AddrPort // TCP and UDP
}

// parseReach parses the entries of reach; nil is the default, what is local.
func parseReach(entries []string) (*reach, error) {
	r, err := config.ParseReach(entries)
	if err != nil {
		return nil, err
	}
	return &reach{places: [numPlaces]bool{local: r.Local, gateway: r.Gateway, remote: r.Peers}, prefixes: r.Prefixes, services: r.Services}, nil
}

// has tells whether all of an address is within the reach. A prefix opens the gateway's
// host or a peer's site only if it is as long as theirs: who writes 10.0.0.0/8 for the
// servers has not said that the sites in it may talk to one another.
func (r *reach) has(a netip.Addr, of holder) bool {
	return r.places[of.place] || slices.ContainsFunc(r.prefixes, func(p netip.Prefix) bool {
		return p.Contains(a) && (of.place == local || p.Bits() >= of.bits)
	})
}

// reaches tells whether a peer may send a packet to where it goes. Beside what its reach
// has, that is the TLS servers that the gateway is itself, and what programs on the
// gateway's host need to be clients of what lies behind the peer.
func (g *Gateway) reaches(now time.Duration, p *peer, h *ip.Header) bool {
	r, dst := p.reach.Load(), h.Dst()
	of := g.router.holder(dst)
	if r.has(dst, of) || r.places[local] && g.aside != nil && g.aside.claims(h.Packet) {
		return true
	}
	_, port := h.Ports()
	for _, s := range r.services {
		if s.Addr() == dst && (s.Port() == port || g.accompanies(p, h)) {
			return true
		}
	}
	return of.place == gateway && (g.accompanies(p, h) || p.asked.answers(now, h))
}

// The types of echo request and reply (RFC 792; RFC 4443 section 4).
const echo4, echoReply4, echo6, echoReply6 = 8, 0, 128, 129

// accompanies tells whether a packet is of those without ports that go with any
// conversation: a later fragment, which is nothing without its first; a ping; an ICMP error
// about what was sent to the peer.
func (g *Gateway) accompanies(p *peer, h *ip.Header) bool {
	switch b := h.Payload(); {
	case h.Fragment == ip.Later:
		return true
	case len(b) == 0:
		return false
	case h.Proto == ip.ICMP && (b[0] == echo4 || b[0] == echoReply4), h.Proto == ip.ICMPv6 && (b[0] == echo6 || b[0] == echoReply6):
		return true
	}
	return g.router.reports(p, h.Packet)
}

// A question over UDP is remembered for askedTime at least, which is what RFC 4787 (REQ-5)
// asks of a NAT, unless maxAsked others came since. Twice as many are kept, 1 MB.
const (
	askedTime = 5 * time.Minute
	maxAsked  = 4096
)

// asked are the datagrams that the gateway's host sent to what lies behind a peer, by
// their ends. Its zero value has none.
type asked struct {
	mu         sync.Mutex
	young, old map[[2]netip.AddrPort]struct{}
	since      time.Duration // when young began
}

// note remembers a datagram of the host's.
func (a *asked) note(now time.Duration, h *ip.Header) {
	src, dst := h.Ports()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.age(now); a.young == nil {
		a.young = make(map[[2]netip.AddrPort]struct{})
	}
	a.young[[2]netip.AddrPort{netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst)}] = struct{}{}
}

// age forgets the old ones when it is time, or the young ones are many.
func (a *asked) age(now time.Duration) {
	switch {
	case now-a.since >= 2*askedTime:
		a.young, a.old, a.since = nil, nil, now
	case now-a.since >= askedTime, len(a.young) >= maxAsked:
		a.young, a.old, a.since = nil, a.young, now
	}
}

// flagsAt is where a TCP header has its flags (RFC 9293 section 3.1), in bytes.
const flagsAt = 13

// answers tells whether a packet to the host begins nothing there. Of TCP that is any
// segment with ACK or RST, which no listener takes (RFC 9293 section 3.10.7.2).
func (a *asked) answers(now time.Duration, h *ip.Header) bool {
	if b := h.Payload(); h.Proto != ip.UDP {
		return h.Proto == ip.TCP && len(b) > flagsAt && b[flagsAt]&byte(parsers.FlagACK|parsers.FlagRST) != 0
	}
	src, dst := h.Ports()
	ends := [2]netip.AddrPort{netip.AddrPortFrom(h.Dst(), dst), netip.AddrPortFrom(h.Src(), src)}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.age(now)
	_, young := a.young[ends]
	_, old := a.old[ends]
	return young || old
}
