package fairqueue

import (
	"bytes"
	"hash/maphash"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// A Packet is a queued IP packet. The caller of Take borrows it until Recycle.
type Packet struct {
	At   time.Duration // At is when the packet or its latest retransmission arrived.
	Data []byte

	serial uint64     // serial numbers the packets in order of arrival.
	hash   uint64     // hash covers the addresses, protocol and ports.
	tcp    header.TCP // tcp points into Data. It is nil for other protocols.
	next   *Packet
}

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
	p.hash = maphash.Comparable(seed, key)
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
