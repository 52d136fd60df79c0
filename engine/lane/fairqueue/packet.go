package fairqueue

import (
	"bytes"
	"hash/maphash"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
)

// A Packet is a queued IP packet or super-segment. The caller of Take borrows it until Recycle, and may modify Data.
type Packet struct {
	At   time.Duration // At is when the packet or its latest retransmission arrived.
	Data []byte

	serial uint64     // serial numbers the packets in order of arrival.
	tcp    header.TCP // tcp points into Data. It is nil for other protocols.
	next   *Packet
	hash   uint32 // hash covers the addresses, protocol and ports.
	// These two are zero unless Data is a super-segment. The second is by how much its segments are longer than Data.
	segmentSize, repeatedHeaders uint16
}

// Whole returns the packet as a super-segment, if it is one.
func (p *Packet) Whole() (supersegment.Packet, bool) {
	if !p.isWhole() {
		return supersegment.Packet{}, false
	}
	return supersegment.Plain(p.Data, int(p.segmentSize))
}

func (p *Packet) isWhole() bool { return p.segmentSize != 0 }

// Count returns the hosts' packets that p stands for.
func (p *Packet) Count() supersegment.Count {
	if whole, ok := p.Whole(); ok {
		return whole.Count()
	}
	return supersegment.Single(p.Data)
}

// size is a faster form of Count().Bytes.
func (p *Packet) size() int { return len(p.Data) + int(p.repeatedHeaders) }

// classify sets hash and tcp. All fragments of a datagram get the same hash.
func (p *Packet) classify(seed maphash.Seed) {
	var h ip.Header
	_ = h.Parse(p.Data) // A malformed packet is classified by the fields that could be read.
	p.hash = 0
	p.tcp = nil
	if h.Version == 0 {
		return
	}
	key := struct {
		src, dst                [16]byte
		srcPort, dstPort, proto uint16
	}{src: h.Src().As16(), dst: h.Dst().As16()}
	if !h.Fragment.Part() {
		key.srcPort, key.dstPort = h.Ports()
		key.proto = uint16(h.Proto)
	}
	p.hash = uint32(maphash.Comparable(seed, key))
	p.tcp = segmentOf(&h)
}

// segmentOf returns the TCP segment in a packet, or nil if there is no complete one.
func segmentOf(h *ip.Header) header.TCP {
	s := header.TCP(h.Payload())
	if h.Proto != ip.TCP || h.Fragment.Part() || len(s) < header.TCPMinimumSize || int(s.DataOffset()) > len(s) {
		return nil
	}
	return s
}

// Retains reports whether a Queue keeps this kind of packet through an outage.
func Retains(h *ip.Header) bool { return established(segmentOf(h)) }

func established(s header.TCP) bool { return s != nil && !s.Flags().Contains(header.TCPFlagSyn) }

// retransmits reports whether p repeats original. Duplicate ACKs do not count as
// retransmissions, because their number is a signal to the sender.
func (p *Packet) retransmits(original *Packet) bool {
	a, b := p.tcp, original.tcp
	return a != nil && b != nil && p.hash == original.hash &&
		a.SequenceNumber() == b.SequenceNumber() && a.AckNumber() == b.AckNumber() && a.Flags() == b.Flags() &&
		(len(a.Payload()) > 0 || a.Flags().Intersects(header.TCPFlagSyn|header.TCPFlagFin)) &&
		bytes.Equal(a.Payload(), b.Payload())
}
