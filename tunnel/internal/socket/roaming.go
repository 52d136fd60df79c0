package socket

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go/qlog"
	"github.com/quic-go/quic-go/qlogwriter"
)

const (
	// ConnectionIDLen is the length of the listener's connection IDs.
	ConnectionIDLen = 4
	// maxIDs is how many of a connection's IDs are known. quic-go has at most six in use.
	maxIDs = 8
	// minQuiet is how long a connection must have received no QUIC packet before its port can change
	// without validation. A NAT forgets only a flow that has been idle for longer.
	minQuiet = 5 * time.Second
)

type connectionID [ConnectionIDLen]byte

// roamers translates between the peers' addresses and those that quic-go sees. A connection has
// at most maxIDs entries in byID and two in redirects, and they end with it.
type roamers struct {
	mu   sync.Mutex // mu also guards every Roamer of the socket.
	byID map[connectionID]*Roamer
	// redirects holds the true destination for an address that quic-go writes to. The key is a pointer,
	// because connections have equal addresses if a NAT has given one's former port to another.
	redirects map[*net.UDPAddr]*net.UDPAddr
}

// A Roamer follows the peer of an accepted connection to a new port of the same IP address. quic-go
// would validate that path with a packet of 1,200 bytes, and a NAT may assign a new port whenever
// a keepalive is lost. The Roamer therefore hides the change:
//
//  1. A packet with the connection's ID arrives from another port, after a quiet period. That port
//     becomes the candidate, and quic-go gets the packet with the address that it already knows.
//  2. A packet from any other source ends the candidacy.
//  3. quic-go reports an authentic packet with a higher number than all before. Only the candidate
//     can have sent it, so the connection's packets go there from now on.
//
// A forged packet is not authentic, and a replayed or overtaken one has no higher number. Step 2 keeps
// a forged packet from being credited with an authentic one that arrives beside it. Keepalives and the
// datagrams beside QUIC never move a peer. SECURITY.md says what an attacker on the path can still do.
//
// In all other cases quic-go sees a new address and validates it (RFC 9000 section 9).
// The gateways spend about 220 bytes on a new port, and about 2 kB on a new IP address.
type Roamer struct {
	table   *roamers
	current atomic.Pointer[net.UDPAddr] // current is the peer's true address. It is nil before Start.

	quicAddr func() net.Addr // quicAddr asks quic-go for the connection's address.
	known    *net.UDPAddr    // known is its last answer. It is nil before Start and after Close.
	standIn  *net.UDPAddr    // standIn replaces known as a packet's source, when the peer is elsewhere.
	ids      [maxIDs]issuedID

	newest      qlog.PacketNumber
	queued      int       // queued counts the packets on which quic-go has not reported yet.
	reported    time.Time // reported is when it last did.
	validating  bool      // validating is set from quic-go's first sight of another path until it migrates.
	candidate   *net.UDPAddr
	candidateID connectionID
	fromCurrent bool // fromCurrent is set if the last packet came from the current address.
}

type issuedID struct {
	id       connectionID
	sequence uint64
	valid    bool
}

// NewRoamer returns a Roamer for a new connection. The socket must have [UDPConfig.Roaming].
func (u *UDP) NewRoamer() *Roamer { return &Roamer{table: u.roamers} }

func newRoamers() *roamers {
	return &roamers{byID: map[connectionID]*Roamer{}, redirects: map[*net.UDPAddr]*net.UDPAddr{}}
}

// source returns the address with which quic-go gets a packet. No two connections get the same pointer.
func (t *roamers) source(packet []byte, from *net.UDPAddr) *net.UDPAddr {
	if len(packet) > ConnectionIDLen && packet[0]&longHeader == 0 {
		id := connectionID(packet[1:])
		t.mu.Lock()
		defer t.mu.Unlock()
		if r := t.byID[id]; r != nil && r.known != nil {
			return r.source(id, from)
		}
	}
	return new(*from)
}

// destination returns where a packet goes that quic-go has addressed to an address.
func (t *roamers) destination(to *net.UDPAddr) *net.UDPAddr {
	t.mu.Lock()
	defer t.mu.Unlock()
	if redirect := t.redirects[to]; redirect != nil {
		return redirect
	}
	return to
}

func (r *Roamer) source(id connectionID, from *net.UDPAddr) *net.UDPAddr {
	addr := AddrPort(from)
	current := AddrPort(r.current.Load())
	r.fromCurrent = addr == current
	if r.candidate != nil && addr != AddrPort(r.candidate) {
		r.candidate = nil
	}
	isNewPort := addr.Addr() == current.Addr() && addr != current && addr.Port() != 0
	if isNewPort && r.isQuiet() {
		r.candidate = new(*from)
		r.candidateID = id
	}
	r.queued++
	switch {
	case r.fromCurrent || r.candidate != nil:
		return r.known
	case addr == AddrPort(r.known):
		// The peer may be back at its former port, which quic-go validates only if it looks new.
		if r.standIn == nil {
			r.standIn = &net.UDPAddr{IP: from.IP, Zone: from.Zone}
			r.table.redirects[r.standIn] = r.known
		}
		return r.standIn
	}
	return new(*from)
}

// isQuiet reports whether quic-go's next report must be about a packet that has yet to arrive. It is
// false during a validation, because quic-go frees the IDs of its other paths only when it migrates.
func (r *Roamer) isQuiet() bool {
	return r.queued == 0 && !r.validating && time.Since(r.reported) >= minQuiet
}

// Start begins to follow the peer, once the handshake is complete. The argument returns the address
// that quic-go has for the connection.
func (r *Roamer) Start(quicAddr func() net.Addr) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.quicAddr = quicAddr
	r.migrated()
}

// Addr returns the peer's true address, which must not be modified. Start must have been called.
func (r *Roamer) Addr() *net.UDPAddr { return r.current.Load() }

// FromCurrent reports whether the last packet with the connection's ID came from [Roamer.Addr].
func (r *Roamer) FromCurrent() bool {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	return r.fromCurrent
}

// Record takes each of the connection's events, and reports whether it has moved the peer to a new port.
func (r *Roamer) Record(event qlogwriter.Event) (moved bool) {
	switch e := event.(type) {
	case qlog.PacketSent:
		r.sent(&e)
	case qlog.PacketReceived:
		return r.received(&e)
	case qlog.PacketDropped:
		r.dropped(&e)
	case qlog.TupleAssigned:
		r.pathAssigned(&e)
	}
	return false
}

// sent learns the connection IDs that a packet issues to the peer.
func (r *Roamer) sent(e *qlog.PacketSent) {
	if e.Header.PacketType != qlog.PacketType1RTT {
		r.issue(0, e.Header.SrcConnectionID.Bytes())
	}
	for _, f := range e.Frames {
		if f, ok := f.Frame.(*qlog.NewConnectionIDFrame); ok {
			r.issue(f.SequenceNumber, f.ConnectionID.Bytes())
		}
	}
}

func (r *Roamer) issue(sequence uint64, id []byte) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	slot := &r.ids[sequence%maxIDs]
	if len(id) != ConnectionIDLen || (slot.valid && slot.sequence >= sequence) {
		return
	}
	r.forget(slot)
	*slot = issuedID{connectionID(id), sequence, true}
	r.table.byID[slot.id] = r
}

func (r *Roamer) forget(slot *issuedID) {
	if r.table.byID[slot.id] == r {
		delete(r.table.byID, slot.id)
	}
}

// received notes an authentic packet that is no duplicate, and reports whether the peer has moved.
func (r *Roamer) received(e *qlog.PacketReceived) (moved bool) {
	if e.Header.PacketType != qlog.PacketType1RTT {
		return false
	}
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	isNewest := e.Header.PacketNumber > r.newest
	r.newest = max(r.newest, e.Header.PacketNumber)
	r.dequeue(e.DatagramPayloadChecksum)
	// A packet with an unknown ID, or behind a long header, has passed the table unseen.
	isCandidates := r.candidate != nil && e.DatagramPayloadChecksum == 0 &&
		string(e.Header.DestConnectionID.Bytes()) == string(r.candidateID[:])
	if !isNewest || !isCandidates {
		return false
	}
	r.table.redirects[r.known] = r.candidate
	r.current.Store(r.candidate)
	r.candidate = nil
	r.fromCurrent = true
	return true
}

// dropped notes a packet that quic-go has discarded.
func (r *Roamer) dropped(e *qlog.PacketDropped) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.dequeue(e.DatagramPayloadChecksum)
}

// dequeue notes a report. quic-go gives a checksum only for datagrams that start with a long header.
func (r *Roamer) dequeue(datagram qlog.DatagramPayloadChecksum) {
	r.reported = time.Now()
	if datagram == 0 {
		r.queued = max(r.queued-1, 0)
	}
}

// pathAssigned notes that quic-go has begun to validate another path, or has migrated to one.
func (r *Roamer) pathAssigned(e *qlog.TupleAssigned) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.validating = e.TupleID != ""
	if !r.validating && r.known != nil {
		r.migrated()
	}
}

// migrated takes over quic-go's address.
func (r *Roamer) migrated() {
	next := r.quicAddr().(*net.UDPAddr)
	current := next
	if next == r.standIn {
		current = r.known
	}
	r.reset()
	r.known = next
	r.current.Store(current)
	if current != next {
		r.table.redirects[next] = current
	}
}

func (r *Roamer) reset() {
	delete(r.table.redirects, r.known)
	delete(r.table.redirects, r.standIn)
	r.known = nil
	r.standIn = nil
	r.candidate = nil
	r.queued = 0
}

// Close removes the connection, which has ended, from the socket's tables.
func (r *Roamer) Close() {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.reset()
	for i := range r.ids {
		r.forget(&r.ids[i])
	}
}
