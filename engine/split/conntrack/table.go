// Package conntrack tracks the TCP connections that cross to a peer in packet mode.
//
// Split mode takes a connection only at its SYN, so one that was open before stays in packet mode for as long as
// it lasts, which for MQTT may be months. A [Table] counts such connections, and a [Pacer] resets them so that their
// clients connect again. The table has all ports, because any may be named as a broker's later.
//
// The table looks at the segments that this end sends. Those give the next sequence number of both
// directions, so one gateway can reset both hosts, whatever release the peer runs.
//
// # Limitations
//
//   - A connection that was open before this gateway started is known to a Table from its next segment on.
//   - A connection that has been silent for an hour is forgotten by a Table until its next segment.
package conntrack

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/base/splitmark"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxConns bounds a table at about 400 kB. Further connections are tracked once there is room.
	maxConns = 4096
	// maxForOthers is the size from which a table admits only connections on a broker's port.
	maxForOthers = maxConns / 4
	// idleTimeout is three times the longest MQTT keepalive in common use.
	idleTimeout = time.Hour
	// closedTimeout is how long an ended connection is remembered, so that its last ACKs do not
	// bring it back.
	closedTimeout = 30 * time.Second
	// sweepInterval limits how often a full table is searched for expired connections.
	sweepInterval = time.Second
)

// A state says what a reset would do for a connection.
type state uint8

const (
	// stateEarlier is a connection that split mode has had no chance to take.
	stateEarlier state = iota
	// stateDue is such a connection that waits for its reset.
	stateDue
	// statePassed is one that split mode has left to packet mode, as it would do again.
	statePassed
	stateClosed
)

type entry struct {
	// next and acked are the sequence numbers that the remote and the local host expect.
	next, acked seqnum.Value
	seen        time.Duration
	state       state
	// These three are kept only in statePassed.
	clientIsLocal, hasData bool
	beganSecond            uint32 // beganSecond is in seconds, so that it fits into the padding.
}

func (e entry) expired(now time.Duration) bool {
	return now-e.seen >= idleTimeout || (e.state == stateClosed && now-e.seen >= closedTimeout)
}

// A Conn is what it takes to reset a connection at both hosts.
type Conn struct {
	Local, Remote netip.AddrPort
	// LocalExpects and RemoteExpects are the hosts' next sequence numbers to receive.
	LocalExpects, RemoteExpects uint32
}

// A Table holds the connections to one peer. The zero value is empty, and is safe for concurrent use.
type Table struct {
	mu        sync.Mutex
	conns     map[parsers.FlowKey]entry // The source of a key is the local host.
	swept     time.Duration
	lastMiss  miss
	openings  openings
	splitEnds splitEnds
}

// segment returns the TCP header of a packet, or nil.
func segment(h *ip.Header) header.TCP {
	b := header.TCP(h.Payload())
	if h.Proto != ip.TCP || h.Fragment.Part() || len(b) < header.TCPMinimumSize || int(b.DataOffset()) > len(b) {
		return nil
	}
	return b
}

// Sent records a packet that goes to the peer. The filter hadChance reports whether split mode could have
// taken the connection, and is called only for a handshake.
func (t *Table) Sent(now time.Duration, h *ip.Header, onBrokerPort bool, hadChance Filter) {
	b := segment(h)
	if b == nil {
		return
	}
	flags := b.Flags()
	key := parsers.KeyOf(h)
	opens := flags.Contains(header.TCPFlagSyn)
	passed := opens && hadChance(endpoints(key))
	next := seqnum.Value(b.SequenceNumber()).Add(seqnum.Size(len(b) - int(b.DataOffset())))

	t.mu.Lock()
	defer t.mu.Unlock()
	isRepeated := t.openings.follow(now, key, b)
	if isRepeated { // The first SYN has shown whether split mode had a chance.
		return
	}
	if opens {
		t.splitEnds.remove(key)
	}
	e, known := t.conns[key]
	if !known && (t.splitEnds.has(key) || !t.makeRoom(now, onBrokerPort)) {
		return
	}
	switch {
	case passed:
		e = entry{state: statePassed, clientIsLocal: !flags.Contains(header.TCPFlagAck)}
		e.beganSecond = uint32(now / time.Second)
	case opens: // It counts from the next segment, which a failed attempt never sends.
		delete(t.conns, key)
		return
	case flags.Intersects(header.TCPFlagFin | header.TCPFlagRst):
		e.state = stateClosed
	case !known, e.next.LessThan(next): // A retransmission does not take it back.
		e.next = next
	}
	e.acked = seqnum.Value(b.AckNumber())
	e.seen = now
	if e.state == statePassed && len(b) > int(b.DataOffset()) {
		t.noteData(key, &e)
	}
	t.conns[key] = e
}

// Received records a packet from the peer. It takes the lock only if that ends a connection.
func (t *Table) Received(now time.Duration, h *ip.Header) {
	b := segment(h)
	if b == nil || !b.Flags().Intersects(header.TCPFlagFin|header.TCPFlagRst) {
		return
	}
	key := parsers.KeyOf(h).Reverse()
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.openings.syns, key)
	isSplit := splitmark.IsSegment(h.Packet)
	if isSplit {
		t.splitEnds.add(now, key)
	}
	_, known := t.conns[key]
	// After a restart, a FIN can be the first segment that the table sees.
	// Its ACK must not count as an open connection.
	causesACK := b.Flags().Contains(header.TCPFlagFin) && !isSplit
	isRecorded := known || (causesACK && t.makeRoom(now, false))
	if isRecorded {
		t.conns[key] = entry{state: stateClosed, seen: now}
	}
}

// makeRoom reports whether another connection fits. The caller holds mu.
func (t *Table) makeRoom(now time.Duration, onBrokerPort bool) bool {
	limit := maxForOthers
	if onBrokerPort {
		limit = maxConns
	}
	if t.conns == nil {
		t.conns = make(map[parsers.FlowKey]entry)
	}
	if len(t.conns) >= limit && now-t.swept >= sweepInterval {
		t.sweep(now)
	}
	return len(t.conns) < limit
}

// sweep removes the expired connections. The caller holds mu.
func (t *Table) sweep(now time.Duration) {
	t.swept = now
	maps.DeleteFunc(t.conns, func(_ parsers.FlowKey, e entry) bool { return e.expired(now) })
}

// A Filter reports whether split mode covers a connection between two hosts.
type Filter func(local, remote netip.AddrPort) bool

// Count returns how many connections would use split mode if their clients connected again.
func (t *Table) Count(now time.Duration, covered Filter) int {
	return t.visit(now, covered, func(parsers.FlowKey, entry) {})
}

// Mark selects the connections that Count counts for a reset, and returns their number.
func (t *Table) Mark(now time.Duration, covered Filter) int {
	return t.visit(now, covered, func(key parsers.FlowKey, e entry) {
		e.state = stateDue
		t.conns[key] = e
	})
}

func (t *Table) visit(now time.Duration, covered Filter, visit func(parsers.FlowKey, entry)) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	for key, e := range t.conns {
		if (e.state == stateEarlier || e.state == stateDue) && covered(endpoints(key)) {
			visit(key, e)
			n++
		}
	}
	return n
}

// Take returns a marked connection that is still open, and considers it closed.
func (t *Table) Take(now time.Duration) (c Conn, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		if e.state == stateDue {
			t.conns[key] = entry{state: stateClosed, seen: now}
			return e.conn(key), true
		}
	}
	return c, false
}

// TakeAll returns the open connections, and forgets all.
func (t *Table) TakeAll() (all []Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		if e.state != stateClosed {
			all = append(all, e.conn(key))
		}
	}
	clear(t.conns)
	return all
}

func (e entry) conn(key parsers.FlowKey) Conn {
	local, remote := endpoints(key)
	return Conn{Local: local, Remote: remote, LocalExpects: uint32(e.acked), RemoteExpects: uint32(e.next)}
}

func endpoints(key parsers.FlowKey) (local, remote netip.AddrPort) {
	return netip.AddrPortFrom(key.SrcAddr(), key.SrcPort), netip.AddrPortFrom(key.DstAddr(), key.DstPort)
}
