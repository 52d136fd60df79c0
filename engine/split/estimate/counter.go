package estimate

import (
	"hash/maphash"
	"math"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/split/stream"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

const (
	// A Counter remembers a connection for one to two generations. A generation ends after a time that
	// covers the usual keepalives, or when it has maxConnections. A forgotten one's next packet counts in full.
	generation     = 2 * time.Minute
	maxConnections = 1024

	// After a retransmission, Linux stops delaying its ACKs for about so many exchanges.
	disturbedExchanges = 2
	// promptAnswer is how soon data must follow an ACK to have been able to carry it.
	promptAnswer = 100 * time.Millisecond
)

// A Counter sums the packets of one peer's lanes, as far as the hosts would have sent them without sheaf.
//
// A lane delivers everything that it takes. A TCP segment that it carries twice was therefore repeated
// only because the tunnel delayed it or its ACK. The Counter leaves out each such copy, the duplicate ACK
// that answers it (RFC 9293 section 3.10.7.4), and the ACKs that then no longer wait for an answer.
//
// The zero value is ready for use. It is not safe for concurrent use.
type Counter struct {
	bytes        Volume
	conns, older map[uint64]connection
	rotateAt     time.Duration // rotateAt is when the generation ends.
}

// A connection is a TCP connection. Its flows are indexed by tunnel.Direction.
type connection [2]flow

// A flow is what one host sends on a connection.
type flow struct {
	next, ack seqnum.Value  // next follows the last byte that was carried, and ack is the last ACK number.
	missing   seqnum.Size   // missing counts the bytes before next that were dropped on the way to the lane.
	ackedAt   time.Duration // ackedAt is when ack last advanced.
	started   bool
	// answered is set if the host has answered the last data that it has acknowledged, and wasAnswered is
	// the same for the data before that. Linux delays its ACK only in an exchange that follows an answer.
	answered, wasAnswered bool
	// provoked counts the duplicate ACKs that copies have yet to cause, and disturbed the early ACKs.
	provoked, disturbed uint8
}

var keySeed = maphash.MakeSeed()

// Bytes returns what has been counted.
func (c *Counter) Bytes() Volume { return c.bytes }

// Add counts a packet, which is borrowed for the call, and returns how much of it would have crossed
// the link without sheaf. Its headers may have failed to parse. The address remote is that of its host
// behind the peer, which the two directions must not translate differently.
func (c *Counter) Add(now time.Duration, d tunnel.Direction, h *ip.Header, remote netip.Addr) int {
	n := len(h.Packet)
	if h.Proto == ip.TCP && !h.Fragment.Part() && len(h.Payload()) >= header.TCPMinimumSize {
		n = c.addTCP(now, d, h, connectionKey(d, h, remote))
	}
	c.bytes[d] += uint64(n)
	return n
}

func (c *Counter) addTCP(now time.Duration, d tunnel.Direction, h *ip.Header, key uint64) int {
	if now >= c.rotateAt || len(c.conns) >= maxConnections {
		c.rotate(now)
	}
	conn, known := c.conns[key]
	if !known {
		conn = c.older[key]
	}
	tcp := header.TCP(h.Payload())
	payload := max(len(tcp)-int(tcp.DataOffset()), 0)
	needsHeaders, needsPayload := conn.follow(now, d, tcp, payload)
	c.conns[key] = conn
	switch {
	case needsHeaders && !stream.IsSegment(h.Packet):
		return len(h.Packet)
	case needsPayload:
		return payload
	}
	return 0
}

// rotate begins a generation.
func (c *Counter) rotate(now time.Duration) {
	c.conns, c.older = c.older, c.conns
	if c.conns == nil {
		c.conns = make(map[uint64]connection)
	}
	clear(c.conns)
	c.rotateAt = now + generation
}

// connectionKey hashes the addresses and ports of a TCP packet, to the same value in both directions. A collision
// costs only precision.
func connectionKey(d tunnel.Direction, h *ip.Header, remote netip.Addr) uint64 {
	var key struct {
		local, remote         [16]byte
		localPort, remotePort uint16
	}
	key.remote = remote.As16()
	if d == tunnel.Sent {
		key.local = h.Src().As16()
		key.localPort, key.remotePort = h.Ports()
	} else {
		key.local = h.Dst().As16()
		key.remotePort, key.localPort = h.Ports()
	}
	return maphash.Comparable(keySeed, key)
}

// follow records a segment, and reports which of its parts the hosts would have needed without sheaf.
func (c *connection) follow(
	now time.Duration, d tunnel.Direction, tcp header.TCP, payload int,
) (needsHeaders, needsPayload bool) {
	f := &c[d]
	other := &c[1-d]
	seq := seqnum.Value(tcp.SequenceNumber())
	ack := seqnum.Value(tcp.AckNumber())
	flags := tcp.Flags()
	size := seqnum.Size(payload)
	if flags.Intersects(header.TCPFlagSyn | header.TCPFlagFin) {
		size++
	}
	restarts := flags.Contains(header.TCPFlagSyn) && seq.Add(size) != f.next
	if !f.started || restarts {
		*f = flow{started: true, next: seq.Add(size), ack: ack, answered: payload > 0, provoked: f.provoked}
		return true, true
	}
	sameAck := ack == f.ack
	if !sameAck {
		f.ack = ack
		f.ackedAt = now
		f.wasAnswered = f.answered
		f.answered = false
	}
	switch {
	case size == 0:
		isDuplicate := sameAck && seq == f.next && !flags.Contains(header.TCPFlagRst)
		if isDuplicate && f.provoked > 0 {
			f.provoked--
			return false, false
		}
	case f.repeats(seq, size, payload):
		other.provoked = min(other.provoked, math.MaxUint8-1) + 1
		f.disturbed = disturbedExchanges
		other.disturbed = disturbedExchanges
		return false, false
	case !f.answered && now < f.ackedAt+promptAnswer:
		f.answered = true
		if ackWasEarly := sameAck && f.wasAnswered; ackWasEarly && f.disturbed > 0 {
			f.disturbed--
			return false, true // The headers of that ACK have been counted.
		}
	}
	return true, true
}

// repeats records the sequence numbers of a segment, and reports whether all of them were carried before.
func (f *flow) repeats(seq seqnum.Value, size seqnum.Size, payload int) bool {
	switch end := seq.Add(size); {
	case f.next.LessThan(end):
		if f.next.LessThan(seq) {
			f.missing += f.next.Size(seq)
		}
		f.next = end
	case size <= f.missing:
		f.missing -= size
	case payload == 1 && end == f.next: // Some hosts' keepalives repeat the last byte (RFC 9293 section 3.8.4).
	default:
		return true
	}
	return false
}
