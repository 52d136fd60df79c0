package estimate

import (
	"encoding/binary"
	"hash/maphash"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/split/stream"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// A Counter remembers a flow for one to two generations. A generation ends after a time that covers
// several retransmissions, or when it has maxFlows flows. A forgotten flow's next packet counts in full.
const generation, maxFlows = 30 * time.Second, 2048

// A Counter sums the packets of one peer's lanes, as far as the hosts would have sent them without sheaf.
//
// A lane delivers everything that it takes. A TCP segment that it carries twice was therefore repeated
// only because the tunnel delayed it or its ACK. The Counter leaves out each such copy, and the
// duplicate ACK that answers it (RFC 9293 section 3.10.7.4).
//
// The zero value is ready for use. Its methods are safe for concurrent use.
type Counter struct {
	mu    sync.Mutex
	bytes Volume

	flows, older map[uint64]flow
	turnAt       time.Duration // turnAt is when the generation of flows ends.
	// provoked counts, by their direction, the duplicate ACKs that copies have yet to cause.
	provoked [2]int
}

// A flow is one direction of a TCP connection.
type flow struct {
	next, ack seqnum.Value // next follows the last byte that was carried, and ack is the last ACK number.
	missing   seqnum.Size  // missing counts the bytes before next that were dropped on the way to the lane.
}

var flowSeed = maphash.MakeSeed()

// Bytes returns what has been counted.
func (c *Counter) Bytes() Volume {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Add counts a packet, which is borrowed for the call, and returns how much of it would have crossed
// the link without sheaf. The header may be that of a packet that failed to parse.
func (c *Counter) Add(now time.Duration, d tunnel.Direction, h *ip.Header, packet []byte) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.needed(now, d, h, packet)
	c.bytes[d] += uint64(n)
	return n
}

func (c *Counter) needed(now time.Duration, d tunnel.Direction, h *ip.Header, packet []byte) int {
	isTCP := h.Proto == ip.TCP && !h.Fragment.Part() && len(h.Payload()) >= header.TCPMinimumSize
	if !isTCP {
		return len(packet)
	}
	tcp := header.TCP(h.Payload())
	payload := max(len(tcp)-int(tcp.DataOffset()), 0)
	headers := len(packet) - payload
	if stream.IsSegment(packet) {
		headers = 0
	}
	if now >= c.turnAt || len(c.flows) >= maxFlows {
		c.turn(now)
	}
	key := flowKey(h)
	f, known := c.flows[key]
	if !known {
		f, known = c.older[key]
	}
	repeated, duplicateAck := f.follow(tcp, payload, known)
	c.flows[key] = f
	switch {
	case repeated:
		c.provoked[1-d]++
		return 0
	case duplicateAck && c.provoked[d] > 0:
		c.provoked[d]--
		return 0
	}
	return headers + payload
}

// turn begins a generation.
func (c *Counter) turn(now time.Duration) {
	c.flows, c.older = c.older, c.flows
	if c.flows == nil {
		c.flows = make(map[uint64]flow)
	}
	clear(c.flows)
	c.turnAt, c.provoked = now+generation, [2]int{}
}

// flowKey hashes the addresses and ports of a TCP packet. A collision costs only precision.
func flowKey(h *ip.Header) uint64 {
	addresses := h.Packet[12:ip.MinIPv4]
	if h.Version == header.IPv6Version {
		addresses = h.Packet[8:ip.MinIPv6]
	}
	return maphash.Bytes(flowSeed, addresses) ^ uint64(binary.BigEndian.Uint32(h.Payload()))
}

// follow records a segment. It reports whether all of it was carried before, or else whether it is a
// bare ACK that acknowledges nothing new.
func (f *flow) follow(tcp header.TCP, payload int, known bool) (repeated, duplicateAck bool) {
	seq, ack, flags := seqnum.Value(tcp.SequenceNumber()), seqnum.Value(tcp.AckNumber()), tcp.Flags()
	size := seqnum.Size(payload)
	if flags.Intersects(header.TCPFlagSyn | header.TCPFlagFin) {
		size++
	}
	end := seq.Add(size)
	if !known || flags.Contains(header.TCPFlagSyn) && end != f.next {
		*f = flow{next: end, ack: ack}
		return false, false
	}
	sameAck := ack == f.ack
	f.ack = ack
	switch {
	case size == 0:
		return false, sameAck && seq == f.next && !flags.Contains(header.TCPFlagRst)
	case f.next.LessThan(end):
		if f.next.LessThan(seq) {
			f.missing += f.next.Size(seq)
		}
		f.next = end
	case size <= f.missing:
		f.missing -= size
	case payload == 1 && end == f.next: // Some hosts' keepalives repeat the last byte (RFC 9293 section 3.8.4).
	default:
		return true, false
	}
	return false, false
}
