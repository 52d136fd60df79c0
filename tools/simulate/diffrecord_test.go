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

// A move is a site's change from one hub to another.
type move struct {
	site, from int
	at         time.Duration
}

// A serverRelease is the moment at which a site has given an adopted server back to its host.
type serverRelease struct {
	server netip.AddrPort
	at     time.Duration
}

// A serverSYN is an attempt to connect as a server's firewall sees it. Retransmissions do not count.
type serverSYN struct {
	from, to netip.AddrPort
	sequence uint32
	at       time.Duration
	isBare   bool // isBare is set for the SYN with which a gateway resets a lost connection.
}

// A record holds what has been observed in one run.
type record struct {
	attempts []*attempt
	events   []*event
	syns     []serverSYN
	moves    []move
	// tunnelLosses has the times at which each gateway has reported the loss of its tunnel.
	tunnelLosses [maxGateways][]time.Duration
	// settingsTrials has the times at which each site has tried new settings, and settingsReturns when it has undone them.
	settingsTrials, settingsReturns [maxGateways][]time.Duration
	releases                        []serverRelease
	// installations has the times at which a site has installed its rules for an adopted server.
	installations []time.Duration
	// restartsInOutages has the beginnings of the planned restarts at which an adopted site had no tunnel.
	restartsInOutages []time.Duration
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
		e.ended = p.w.now()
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
