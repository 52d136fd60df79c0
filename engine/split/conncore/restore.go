package conncore

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/split/estimate"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/retained"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/carryover"
)

// Restore undoes Save in a new Link whose Session and Settings are set. It changes nothing if it returns an error.
// result[i] continues conns[i], and is nil if the budget has no room. That stream is then reset.
//
// The function wake is as for New, and gets the connection's index. Restore does not call it, but each connection needs
// a step. The driver must also call Write once, even without bytes, unless the input has ended.
func (l *Link) Restore(now time.Duration, saved *carryover.Link, wake func(i int)) ([]*Conn, error) {
	tally, isTallyValid := estimate.RestoreTally(now, &saved.Tally)
	if !isTallyValid || !carryover.AreDurations(saved.Heartbeat) || !isValidOrder(saved) {
		return nil, errors.New("the session is damaged")
	}
	conns, err := l.restoreConns(now, saved)
	if err != nil {
		return nil, err
	}
	// This is the first step that changes anything, so it must be the last that can fail.
	streams, err := l.Session.Restore(now, saved)
	if err != nil {
		return nil, err
	}

	l.Agreed = saved.Agreed
	l.IsListener = saved.IsListener
	l.Heartbeat = saved.Heartbeat
	l.RTT = saved.RTT
	l.Tally = tally
	for _, server := range saved.Trusted {
		l.Servers.Trust(server)
	}

	for i, s := range streams {
		if saved.Streams[i].IsParked && !s.IsClosed() {
			l.Parked = append(l.Parked, s)
		}
	}

	// The driver gets the connections only when Restore returns, so it must not be woken until then.
	isRestored := false
	for i, c := range conns {
		if streams[i].IsClosed() {
			conns[i] = nil
			continue
		}
		c.resume(streams[i], func() {
			if isRestored {
				wake(i)
			}
		})
	}
	l.Clients.restore(now, saved, streams, conns)
	for _, m := range saved.Unread {
		if c := connAt(conns, m.Stream.Index()); c != nil && c.side == keepalive.Broker && c.phase != aborted {
			c.retained.end = m.End
			l.retained.Restore(now, c, m)
		}
	}
	isRestored = true
	return conns, nil
}

// connAt returns the connection of the stream with the given index, or nil.
func connAt(conns []*Conn, i int) *Conn {
	if i < len(conns) {
		return conns[i]
	}
	return nil
}

func sideOf(saved *carryover.Stream) keepalive.Host {
	if saved.IsOpener {
		return keepalive.Client
	}
	return keepalive.Broker
}

// isValidOrder reports whether the places and the retained messages refer to what exists.
func isValidOrder(saved *carryover.Link) bool {
	for i := range saved.Streams {
		p := saved.Streams[i].Place
		if p == nil {
			continue
		}
		followsPlace := saved.Has(p.Follows) && saved.Streams[p.Follows.Index()].Place != nil
		if placeStage(p.Stage) > removed || (p.Follows != 0 && !followsPlace) {
			return false
		}
	}
	return retained.IsValid(saved, saved.Unread) && saved.HasChains(func(s *carryover.Stream) carryover.Ref {
		if s.Place == nil {
			return 0
		}
		return s.Place.Follows
	})
}

// restoreConns returns the saved connections, which have no streams yet.
func (l *Link) restoreConns(now time.Duration, saved *carryover.Link) (conns []*Conn, err error) {
	for i := range saved.Streams {
		s := &saved.Streams[i]
		if s.Core == nil {
			continue
		}
		c := &Conn{link: l, side: sideOf(s)}
		if i != len(conns) || s.Place == nil || !c.restore(now, s.Core) || !c.restoreFollowers(now, s) {
			return nil, fmt.Errorf("connection %d is damaged", i)
		}
		conns = append(conns, c)
	}
	return conns, nil
}

// restore sets the connection's own states, and reports false if they are damaged.
func (c *Conn) restore(now time.Duration, saved *carryover.Core) bool {
	c.phase = phase(saved.Phase)
	c.server = server(saved.Server)
	c.endedAt = saved.EndedAt.Reading(now)
	c.isDisplaced = saved.IsDisplaced
	c.in = input{
		state: inputState(saved.Input), sentAt: saved.SentAt.Reading(now), isCutOff: saved.IsInputCutOff,
		pending: slices.Clone(saved.Pending), delivery: c.link.policy().Prompt(),
	}
	c.Pause()
	c.out = output{
		state: outputState(saved.Output), peer: peerEnd(saved.PeerEnd), peerEndedAt: saved.PeerEndedAt.Reading(now),
		followed: saved.Followed, isCutOff: saved.IsOutputCutOff,
	}
	o := &saved.Opening
	c.opening = opening{seen: o.Seen, banner: o.Banner, last: o.Last, isTLS: o.IsTLS}
	c.hidden = HiddenWatch{activeAt: now, lengths: saved.HiddenLengths}

	// The host's last bytes may still be with the driver, which has written them by its next Read.
	c.host = host{checkAt: now + CheckInterval, sentReset: saved.HasSeenReset, given: saved.Given}
	if saved.Given > 0 {
		c.host.givenAt = now
	}
	if !saved.HostHasAll {
		c.host.delivery = writing
	}

	areStatesValid := c.phase <= aborted && c.server <= serverClosed && c.in.state <= inputEnded &&
		c.out.state <= outputBroken && c.out.peer <= peerStopping
	return areStatesValid && carryover.AreCounts(saved.Given) && carryover.AreCounts(saved.Followed, o.Seen, o.Banner) &&
		max(o.Seen, o.Banner) <= maxPreamble
}

// restoreFollowers sets the parts that follow the hosts' bytes, and reports false if one is damaged.
func (c *Conn) restoreFollowers(now time.Duration, s *carryover.Stream) bool {
	l, saved := c.link, s.Core
	var isMQTTValid, isMeterValid bool
	c.mqtt = Pinger{link: l, side: c.side, hint: saved.PingerHint, hasHinted: saved.HasHinted}
	c.mqtt.Conn, isMQTTValid = keepalive.Restore(now, c.side, &saved.MQTT)
	c.Meter, isMeterValid = l.Tally.Resume(now, clientDirection(c.side), s.Key.Local.Addr().Is6(), &saved.Meter)
	c.in.flow = l.policy().NewFlow(stream.Key(s.Key))
	c.retained.finder.Restore(l.policy(), &saved.Finder)

	c.beats = NewRepeater(now, l, nil, c.side)
	c.beats.isStopped = c.phase != relaying
	c.beats.hasClosed = c.in.state == inputEnded
	c.beats.hint = saved.BeatHint
	c.beats.cut = saved.CutAt
	if saved.Beats == nil {
		c.beats.conn = nil
	}
	areBeatsValid := saved.Beats == nil || c.beats.conn.Restore(now, saved.Beats)
	return isMQTTValid && isMeterValid && areBeatsValid && c.in.flow.Restore(now, &saved.Flow)
}

// resume gives a restored connection its stream. Its first step repeats what the previous driver may have left undone.
func (c *Conn) resume(s *stream.Stream, wake func()) {
	unread, _ := s.Peek()
	c.retained.scanned = c.host.given + int64(len(unread))
	c.beats.stream = s
	c.attach(s, wake)

	c.woken = true
	c.actions = Actions{WakeReader: true, WakeWriter: true, Aborted: c.phase == aborted, ResetHost: c.phase == aborted}
}

// restore rebuilds the places. One without a connection has ended.
func (t *ClientTable) restore(now time.Duration, saved *carryover.Link, streams []*stream.Stream, conns []*Conn) {
	// A place can follow one with a higher index, so all places must exist before the first is linked. Those without a
	// connection leave last, because a place that is removed passes its entries to the one that it follows.
	places := make([]*place, len(streams))
	for i, s := range streams {
		c := connAt(conns, i)
		switch {
		case saved.Streams[i].Place == nil:
			continue
		case c != nil:
			places[i] = &c.place
		default:
			places[i] = new(t.newPlace(s, sideOf(&saved.Streams[i]), func() {}))
		}
		if c == nil || c.phase == aborted {
			places[i].status.State = placeEnded
		}
	}

	for i, p := range places {
		if p != nil {
			p.restore(now, saved.Streams[i].Place, places)
		}
	}
	for i, p := range places {
		if p != nil && p.stage != removed && connAt(conns, i) == nil {
			p.leave()
		}
	}
}

func (p *place) restore(now time.Duration, saved *carryover.Place, places []*place) {
	p.stage = placeStage(saved.Stage)
	p.isMQTT = saved.IsMQTT
	p.superseded = saved.IsSuperseded
	p.hasFollowed = saved.HasFollowed
	p.leadEnd = saved.LeadEnd
	p.movedAt = now
	if p.IsIdentified() {
		p.client = p.clientKey(string(saved.ClientID))
	}
	if saved.IsLastOfID {
		p.table.last[p.client] = p
	}
	if saved.IsLastOfAddress {
		p.table.last[p.addressKey(p.HasID())] = p
	}

	switch {
	case saved.Follows == 0:
	case !saved.IsWaiting:
		// The wait has ended, and the streams keep the order by themselves.
		p.leader = places[saved.Follows.Index()]
	default:
		p.predecessor = places[saved.Follows.Index()]
		// A place that has ended still links its successors to its predecessor, but gets no reports (see Report).
		if p.status.State != placeEnded {
			p.predecessor.successors = append(p.predecessor.successors, p)
		}
	}
}
