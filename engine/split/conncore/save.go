package conncore

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/carryover"
)

// This file saves a link for the gateway's next process, and has what a driver needs for that.

// CanSave reports whether the next process could continue the connection. It cannot while the server has yet to accept,
// and it need not once the connection has been aborted.
func (c *Conn) CanSave() bool { return c.phase != aborted && !c.isDialling() }

// Stream returns the connection's stream.
func (c *Conn) Stream() *stream.Stream { return c.stream }

// Side returns the kind of host at this end.
func (c *Conn) Side() keepalive.Host { return c.side }

// InputHasEnded reports whether CloseWrite or Reset has been called, in this process or an earlier one.
func (c *Conn) InputHasEnded() bool { return c.in.state == inputEnded }

// OwnPending copies the bytes that a blocked Write has borrowed. The driver may then give that call up, if it keeps the rest.
func (c *Conn) OwnPending() { c.in.pending = slices.Clone(c.in.pending) }

// Pause records that the driver keeps the host's further bytes for the next process. The host then does not count as
// silent, and its client's next connection goes on waiting for those bytes.
func (c *Conn) Pause() { c.in.isPaused = c.in.state != inputEnded }

// Save returns the state of the session between two epochs. The argument conns has every Conn that the next process is
// to continue, and result.Streams[i] belongs to conns[i]. The session's other streams follow. Unless they are parked, those
// that are still open will be reset after their written bytes, or refused if their server has not accepted.
func (l *Link) Save(now time.Duration, conns []*Conn) carryover.Link {
	// A connection can wait for the place of one that has ended, so there may be more places than connections. Those of
	// conns come first, which gives each connection the same index in conns, places and saved.Streams.
	places := l.Clients.reachable(conns)
	streams := make([]*stream.Stream, len(places))
	placeRefs := make(map[*place]carryover.Ref, len(places))
	for i, p := range places {
		streams[i] = p.stream
		placeRefs[p] = carryover.RefTo(i)
	}

	saved := l.Session.Save(now, append(streams, l.Parked...))
	for i := range l.Parked {
		saved.Streams[len(places)+i].IsParked = true
	}
	for i, p := range places {
		saved.Streams[i].Place = p.save(placeRefs)
	}
	refs := make(map[*Conn]carryover.Ref, len(conns))
	for i, c := range conns {
		saved.Streams[i].Core = c.save(now)
		refs[c] = carryover.RefTo(i)
	}

	saved.Agreed = l.Agreed
	saved.IsListener = l.IsListener
	saved.Heartbeat = l.Heartbeat
	saved.Unread = l.retained.Save(refs)
	saved.Trusted = l.Servers.save()
	saved.Tally = l.Tally.Save(now)
	return saved
}

func (c *Conn) save(now time.Duration) *carryover.Core {
	saved := &carryover.Core{
		Phase: uint8(c.phase), Input: uint8(c.in.state), Output: uint8(c.out.state), PeerEnd: uint8(c.out.peer),
		Server:  uint8(c.server),
		EndedAt: carryover.MomentOf(now, c.endedAt), PeerEndedAt: carryover.MomentOf(now, c.out.peerEndedAt),
		SentAt:        carryover.MomentOf(now, c.in.sentAt),
		IsInputCutOff: c.in.isCutOff, IsOutputCutOff: c.out.isCutOff, IsDisplaced: c.isDisplaced, HasSeenReset: c.host.sentReset,

		Pending: slices.Clone(c.in.pending),
		Given:   c.host.given, Followed: c.out.followed, HostHasAll: c.host.delivery == acknowledged,

		Opening:       carryover.Opening{Seen: c.opening.seen, Banner: c.opening.banner, Last: c.opening.recordStart(), IsTLS: c.opening.isTLS},
		HiddenLengths: c.hidden.lengths,

		MQTT: c.mqtt.Save(now), PingerHint: c.mqtt.hint, HasHinted: c.mqtt.hasHinted,
		BeatHint: c.beats.hint, CutAt: c.beats.cut,

		Flow: c.in.flow.Save(now), Finder: c.retained.finder.Save(c.link.policy()), Meter: c.Meter.Save(now),
	}
	if c.beats.conn != nil {
		saved.Beats = c.beats.conn.Save(now)
	}
	return saved
}

// recordStart returns the last bytes as far as they may begin a handshake record. Any others may end a password.
func (o *opening) recordStart() uint32 {
	const recordType, typeAndMajor = firstRecordStart >> 16, firstRecordStart >> 8
	switch {
	case uint16(o.last) == typeAndMajor:
		return typeAndMajor
	case uint8(o.last) == recordType:
		return recordType
	}
	return 0
}

// reachable returns the places of the given connections, followed by all others that a connection may yet wait for.
func (t *ClientTable) reachable(conns []*Conn) (places []*place) {
	isListed := make(map[*place]bool, len(conns))
	list := func(p *place) {
		if p != nil && !isListed[p] {
			isListed[p] = true
			places = append(places, p)
		}
	}

	for _, c := range conns {
		list(&c.place)
	}
	for _, p := range slices.SortedFunc(maps.Values(t.last), func(a, b *place) int { return a.stream.Compare(b.stream) }) {
		list(p)
	}
	for i := 0; i < len(places); i++ {
		list(places[i].earlier())
	}
	return places
}

func (p *place) save(refs map[*place]carryover.Ref) *carryover.Place {
	return &carryover.Place{
		Stage: uint8(p.stage), ClientID: []byte(p.client.id),
		IsMQTT: p.isMQTT, IsSuperseded: p.superseded, HasFollowed: p.hasFollowed,
		IsLastOfID:      p.HasID() && p.table.last[p.client] == p,
		IsLastOfAddress: p.table.last[p.addressKey(p.HasID())] == p,
		Follows:         refs[p.earlier()], IsWaiting: p.Waits(), LeadEnd: p.leadEnd,
	}
}

// save lists the trusted servers. One that has yet to answer a stream regains its trust by that answer.
func (t *ServerTable) save() (servers []netip.AddrPort) {
	for server, since := range t.trusted {
		if since == never {
			servers = append(servers, server)
		}
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return servers
}
