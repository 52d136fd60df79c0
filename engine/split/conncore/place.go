package conncore

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

const (
	// PredecessorTimeout plus two round trips is how long a connection waits for a predecessor
	// that its server does not read.
	PredecessorTimeout = 5 * time.Second
	// A connection waits for at most this many further bytes of its predecessor. For the same MQTT
	// client, that is all that the stack can have acknowledged. A connection that merely comes from the
	// same address may be unrelated, and waits only for about what a TCP sender has in flight.
	MaxLeadOfClient  = 2 << 20
	MaxLeadOfAddress = 128 << 10
)

// A placeState says what a successor can expect of a connection.
type placeState uint8

const (
	// placeAwaitsHost means that the connection's bytes move only if a host takes them. A successor waits while they do.
	placeAwaitsHost placeState = iota
	// placeAwaitsNetwork means that the link or a dial holds the connection up, as it would a successor.
	placeAwaitsNetwork
	// placeClear means that the connection has nothing that a successor could overtake.
	placeClear
	// placeEnded is like placeClear, but final.
	placeEnded
)

// A placeStatus is what a connection reports about itself.
type placeStatus struct {
	State    placeState
	Progress int64 // Progress grows while the connection's bytes move.
}

// A clientKey identifies a client at its server by its MQTT identifier, or else by its address.
type clientKey struct {
	server netip.AddrPort
	id     string
	addr   netip.Addr
	// hadID keeps an address's connections with an identifier apart from its others.
	hadID bool
}

// A ClientTable has the connection that each client's next one must follow. A stream has at most two entries,
// so the streams' budget bounds the table. The zero value is empty.
type ClientTable struct{ last map[clientKey]*place }

// Len returns the number of entries.
func (t *ClientTable) Len() int { return len(t.last) }

// UploadPause reports whether a connection that an address has closed still has bytes at the client's end.
// If so, it also returns for how long its callers have seen none of them move.
func (t *ClientTable) UploadPause(
	now time.Duration, from netip.Addr, server netip.AddrPort,
) (pause time.Duration, hasUpload bool) {
	pause = stream.Never
	for _, hadID := range [...]bool{false, true} {
		p := t.last[clientKey{server: server, addr: from, hadID: hadID}]
		if p == nil {
			continue
		}
		lead := p.leadProgress()
		progress := lead + p.stream.Acknowledged()
		holdsBytes := lead > 0 || p.stream.Unsent() > 0 || p.status.State == placeAwaitsNetwork
		if !holdsBytes || progress == 0 { // An attempt that has never got through is no upload.
			continue
		}
		if progress != p.uploaded {
			p.uploaded = progress
			p.uploadedAt = now
		}
		pause = min(pause, now-p.uploadedAt)
	}
	return pause, pause != stream.Never
}

// A placeStage is how far a place has come in its ClientTable. A restart saves its number.
type placeStage uint8

const (
	unidentified placeStage = iota
	identified
	closed // The client has closed the connection.
	removed
)

// A place is a connection's position among those of its client. It must not be copied once in use.
type place struct {
	table  *ClientTable
	stream *stream.Stream
	side   keepalive.Host
	wake   func()

	stage      placeStage
	client     clientKey
	isMQTT     bool
	superseded bool
	status     placeStatus
	successors []*place // successors has the places that wait for this one.

	hasFollowed bool          // hasFollowed is set if the connection has had a predecessor.
	predecessor *place        // predecessor is nil once the connection no longer waits.
	leader      *place        // leader replaces it at the client's end, once the streams keep the order.
	leadEnd     int64         // The wait ends once the predecessor has written this many bytes.
	movedAt     time.Duration // movedAt is when the wait began, or the predecessor's status last changed.

	// uploaded is the last reading of [ClientTable.UploadPause], and uploadedAt is when that reading has changed.
	uploaded   int64
	uploadedAt time.Duration
}

// newPlace returns the place of a connection whose host at this end is side. The function wake asks that
// connection to call Advance and Report soon. It must not call them itself.
func (t *ClientTable) newPlace(s *stream.Stream, side keepalive.Host, wake func()) place {
	if t.last == nil {
		t.last = make(map[clientKey]*place)
	}
	return place{table: t, stream: s, side: side, wake: wake}
}

// IsIdentified reports whether it is too late for Identify.
func (p *place) IsIdentified() bool { return p.stage != unidentified }

// HasID reports whether the client is known by its MQTT identifier.
func (p *place) HasID() bool { return p.client.id != "" }

// IsSuperseded reports whether the same MQTT client has connected again.
func (p *place) IsSuperseded() bool { return p.superseded }

// IsAwaited reports whether another connection waits for this one.
func (p *place) IsAwaited() bool { return len(p.successors) > 0 }

// Waits reports whether the connection's first bytes must still wait.
func (p *place) Waits() bool { return p.predecessor != nil }

// leadProgress returns a number that changes while the peer acknowledges the bytes that the connection waits for.
func (p *place) leadProgress() int64 {
	if !p.Waits() {
		return p.stream.LeadProgress()
	}
	return p.predecessor.stream.Acknowledged() + p.predecessor.leadProgress()
}

// Identify finds the predecessor, once the connection's first bytes have shown who the client is.
func (p *place) Identify(now time.Duration, id string, isMQTT bool) {
	p.stage = identified
	p.client = p.clientKey(id)
	p.isMQTT = isMQTT
	old := p.table.last[p.client]
	if p.isOlderThan(old) {
		return
	}
	if p.HasID() {
		p.table.last[p.client] = p
	} else if p.side == keepalive.Client && isMQTT {
		return // A client without an identifier has no session to take over, and may have an alarm to send.
	}
	lead := int64(MaxLeadOfAddress)
	switch other := p.acrossTLS(); {
	case old != nil && p.HasID():
		old.superseded = true
		lead = MaxLeadOfClient
		if p.side == keepalive.Client {
			// A client that has lost power sends no FIN, but its bytes are an upload all the same.
			old.ClientClosed()
		}
	case old == nil, old.endsBefore(other):
		old = other
	}
	if old != nil {
		p.leadEnd = old.stream.Written() + lead
		p.follow(now, old)
	}
}

// clientKey returns the key of the connection's client, whose MQTT identifier may be empty.
func (p *place) clientKey(id string) clientKey {
	key := p.addressKey(false)
	if id != "" {
		return clientKey{server: key.server, id: id}
	}
	return key
}

// addressKey returns the key of the last connection, with or without an identifier,
// that the client's address has closed.
func (p *place) addressKey(hadID bool) clientKey {
	from := p.stream.Key().Local
	server := p.stream.Key().Remote
	if p.side == keepalive.Broker {
		from, server = server, from
	}
	return clientKey{server: server, addr: from.Addr(), hadID: hadID}
}

// isOlderThan reports whether another connection, which may be nil, has overtaken this one at the client's end.
func (p *place) isOlderThan(other *place) bool {
	return other != nil && p.side == keepalive.Broker && other.stream.Compare(p.stream) > 0
}

// acrossTLS returns the last connection that the address has closed, such that one of the two shows an identifier and
// the other may hide it. It returns nil if there is none.
func (p *place) acrossTLS() *place {
	other := p.table.last[p.addressKey(!p.HasID())]
	if other == nil || other.isMQTT == p.isMQTT || p.isOlderThan(other) {
		return nil
	}
	return other
}

func (p *place) follow(now time.Duration, old *place) {
	p.predecessor = old
	p.movedAt = now
	p.hasFollowed = true
	old.successors = append(old.successors, p)
	old.wake()
}

// unsubscribe stops the predecessor's reports.
func (p *place) unsubscribe() {
	if old := p.predecessor; old != nil {
		old.successors = slices.DeleteFunc(old.successors, func(s *place) bool { return s == p })
	}
}

// ClientClosed makes the connection the predecessor of the next one from the same address, unless
// their identifiers show that they belong to different clients.
func (p *place) ClientClosed() {
	if p.stage != identified {
		return
	}
	p.stage = closed
	if key := p.addressKey(p.HasID()); !p.endsBefore(p.table.last[key]) {
		p.table.last[key] = p
	}
}

// endsBefore reports whether an unrelated connection from the same address, which may be nil, has more bytes on their
// way. An upload thereby keeps its place if its client also closes a short connection, such as an abandoned attempt.
func (p *place) endsBefore(other *place) bool {
	isUnrelated := other != nil && p.side == keepalive.Client && !p.hasFollowed
	return isUnrelated && p.stream.Unacknowledged() < other.stream.Unacknowledged()
}

// Report records the connection's status.
func (p *place) Report(now time.Duration, s placeStatus) {
	if s == p.status {
		return
	}
	p.status = s
	if s.State == placeEnded {
		p.unsubscribe()
	}
	p.wakeSuccessors(now)
}

func (p *place) wakeSuccessors(now time.Duration) {
	for _, s := range p.successors {
		s.movedAt = now
		s.wake()
	}
}

// Advance ends the wait if the predecessor can no longer be overtaken, or if there is no hope for its end.
func (p *place) Advance(now, rtt time.Duration) {
	for now >= p.Deadline(rtt) {
		old := p.predecessor
		p.unsubscribe()
		if old.Waits() { // It has ended while it waited.
			p.follow(now, old.predecessor)
			continue
		}
		p.predecessor = nil
		if p.side == keepalive.Client {
			p.leader = old
			p.stream.Follow(old.stream)
		}
		p.wakeSuccessors(now)
	}
}

// Deadline returns when Advance must be called, which may be past or [stream.Never].
func (p *place) Deadline(rtt time.Duration) time.Duration {
	switch old := p.predecessor; {
	case old == nil:
		return stream.Never
	case old.status.State == placeEnded:
		return 0
	case old.Waits():
		return stream.Never
	case old.status.State == placeClear, p.side == keepalive.Client && old.stream.Written() >= p.leadEnd:
		return 0
	case old.status.State == placeAwaitsNetwork:
		return stream.Never
	}
	return p.movedAt + PredecessorTimeout + 2*rtt
}

// leave removes the place of a connection whose driver has finished, as soon as nothing can follow it any more.
func (p *place) leave() {
	if p.side == keepalive.Client && !p.stream.Detached() {
		p.stream.Forgotten = p.Remove // A successor must still follow the bytes that are on their way.
	} else {
		p.Remove()
	}
}

// Remove takes a connection that has reported placeEnded out of the table. If it ended while it or its stream waited, the
// client's next one waits for its predecessor instead.
func (p *place) Remove() {
	p.stage = removed
	p.predecessor, p.leader = p.predecessor.skipRemoved(), p.leader.skipRemoved()
	earlier := p.earlier()
	for _, key := range p.keys() {
		switch last := p.table.last; {
		case last[key] != p:
		case earlier != nil && slices.Contains(earlier.keys(), key):
			last[key] = earlier
		default:
			delete(last, key)
		}
	}
}

// earlier returns the place that p follows, or nil.
func (p *place) earlier() *place { return cmp.Or(p.predecessor, p.leader) }

// skipRemoved returns the place itself or the nearest earlier one that has not been removed,
// or nil. The place may be nil.
func (p *place) skipRemoved() *place {
	for p != nil && p.stage == removed {
		p = p.earlier()
	}
	return p
}

// keys returns the keys under which the table may have the connection.
func (p *place) keys() []clientKey { return []clientKey{p.client, p.addressKey(p.HasID())} }
