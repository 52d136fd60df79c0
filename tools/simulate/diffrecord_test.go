//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/tcpsegment"
)

// A category says what an event is about.
type category int

const (
	unconfirmed category = iota // A message arrives that needs no reply.
	confirmed                   // A message arrives that needs one.
	prompt                      // Any other pdu or a close arrives.
	death                       // An end notices that the other has fallen silent.
)

// An event is something that one end of a connection does, and that the other is expected to observe.
type event struct {
	what     string // what is the same in every run of a scenario.
	category category
	sender   *party
	began    time.Duration
	ended    time.Duration // ended is zero until the other end has observed the event.
	readyAt  time.Duration // readyAt is when that end had last resumed reading by then.

	// These fields are zero if the event is the end of the connection.
	size      int           // size is the length of the pdu.
	writtenAt time.Duration // writtenAt is zero until the sender's socket has taken the pdu.
	offset    int           // offset counts the bytes that the socket had taken by then.
}

func (e *event) String() string {
	outcome := "never"
	if e.ended != 0 {
		outcome = fmt.Sprint("at ", e.ended.Round(ms))
	}
	return fmt.Sprintf("%s %s, after %v; %v", e.what, outcome, e.began.Round(ms), e.sender.attempt)
}

func (e *event) isEnd() bool      { return e.size == 0 }
func (e *event) observer() *party { return e.sender.peer() }

// until returns when the event was observed, or when that became impossible.
func (e *event) until() time.Duration {
	switch {
	case e.ended != 0:
		return e.ended
	case e.observer().conn == nil:
		return max(e.began, e.sender.endedAt)
	}
	return max(e.began, e.observer().endedAt)
}

// A siteEvent is something that has happened to a site.
type siteEvent struct {
	site int
	at   time.Duration
}

// A drop is a packet that a site's link has lost.
type drop struct {
	siteEvent
	isHandshake bool      // isHandshake is set for a QUIC packet with a long header.
	segment     segmentID // segment is zero unless the packet had TCP data.
}

// A move is a site's change from one hub to another.
type move struct {
	siteEvent
	from int
}

// A serverSYN is an attempt to connect as a server's firewall sees it. Retransmissions do not count.
type serverSYN struct {
	from, to netip.AddrPort
	sequence uint32
	at       time.Duration
	isBare   bool // isBare is set for the SYN with which a gateway resets a lost connection.
}

// A segmentID identifies a segment of a TCP connection between two gateways.
type segmentID struct {
	site     int
	from, to uint16
	sequence uint32
}

// connection returns the same value for all segments of a connection, in either direction.
func (id segmentID) connection() segmentID {
	return segmentID{site: id.site, from: min(id.from, id.to), to: max(id.from, id.to)}
}

// A passage is a packet that a site's link has carried.
type passage struct {
	span // span is its time on the link.
	site int
	size int
}

// A record holds what has been observed in one run.
type record struct {
	attempts []*attempt
	events   []*event
	syns     []serverSYN
	moves    []move
	// fallbacks has the starts at which a site has returned to its previous settings.
	fallbacks []siteEvent
	drops     []drop // drops has the packets that links have lost. The world's mutex guards it.

	// The world's mutex also guards the remaining fields.
	passages   []passage
	segments   map[segmentID]time.Duration // segments has the time at which each has first arrived.
	resets     map[segmentID]time.Duration // resets has the time of each connection's last reset.
	duplicates []passage                   // duplicates has those that TCP has sent again although the link has not lost them.
}

// idOf returns the zero value for a segment without data.
func idOf(s *site, packet header.IPv4) segmentID {
	segment := header.TCP(packet.Payload())
	if int(segment.DataOffset()) >= len(segment) { // A fault may have corrupted the offset.
		return segmentID{}
	}
	return segmentID{s.number, segment.SourcePort(), segment.DestinationPort(), segment.SequenceNumber()}
}

// noteDrop records a packet that a site's link has lost.
func (t *trial) noteDrop(s *site, packet *transit) {
	d := drop{siteEvent: siteEvent{s.number, s.w.now()}, isHandshake: !packet.tcp && packet.data[0]&0x80 != 0}
	if packet.tcp && !s.w.plan.plain { // A plain link carries the hosts' own packets.
		d.segment = idOf(s, packet.data)
	}
	t.drops = append(t.drops, d)
}

// notePassage records a packet that a site's link delivers after a delay.
func (t *trial) notePassage(s *site, packet *transit, delay time.Duration) {
	p := passage{span{s.w.now(), s.w.now() + delay}, s.number, packet.size()}
	t.passages = append(t.passages, p)
	if !packet.tcp {
		return
	}
	segment := header.TCP(header.IPv4(packet.data).Payload())
	switch id := idOf(s, packet.data); {
	case segment.Flags().Contains(header.TCPFlagRst):
		t.resets[segmentID{site: s.number, from: segment.SourcePort(), to: segment.DestinationPort()}.connection()] = p.to
	case id == segmentID{}:
	case t.segments[id] != 0:
		t.duplicates = append(t.duplicates, p)
	default:
		t.segments[id] = p.to
	}
}

// expectLocked begins an event of the party.
func (p *party) expectLocked(c category, what string) *event {
	e := &event{what: fmt.Sprintf("client %d, session %d: %s", p.number, p.index, what), category: c, sender: p, began: p.w.now()}
	p.events = append(p.events, e)
	return e
}

// meetLocked ends an event that the party has observed, unless it is nil or has ended.
func (p *party) meetLocked(e *event) {
	if e != nil && e.ended == 0 {
		e.ended, e.readyAt = p.w.now(), p.readyAt
		p.w.note("%s after %v", e.what, e.ended-e.began)
	}
}

func (t *trial) noteClientSYN(from, to netip.AddrPort, syn header.TCP) {
	sequence := syn.SequenceNumber()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range slices.Backward(t.attempts) {
		if a.addrs == [2]netip.AddrPort{from, to} {
			a.sequence = sequence
			a.synsSent++
			return
		}
	}
}

func (t *trial) noteServerSYN(from, to netip.AddrPort, syn header.TCP) {
	sequence := syn.SequenceNumber()
	t.mu.Lock()
	defer t.mu.Unlock()
	isRepeated := slices.ContainsFunc(t.syns, func(s serverSYN) bool { return s.sequence == sequence && s.from == from && s.to == to })
	if !isRepeated {
		t.syns = append(t.syns, serverSYN{from, to, sequence, t.w.now(), tcpsegment.IsBareSYN(syn)})
	}
}

// onlyIf returns d if it applies, and otherwise zero.
func onlyIf(applies bool, d time.Duration) time.Duration {
	if applies {
		return d
	}
	return 0
}
