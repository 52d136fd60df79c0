package replay

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"sheaf/parsers"
	"sheaf/pcap"
)

// copied is the reason for skipping a packet that has already been replayed.
const copied = "copy of a packet captured twice"

const (
	// copyWithin is how long after a packet its copy may appear on another interface. The copy has
	// passed through a bridge, a router or NAT, and their queues.
	copyWithin = 50 * time.Millisecond
	// twiceWithin replaces copyWithin for a capture that does not name interfaces. No host retransmits
	// that soon.
	twiceWithin = time.Millisecond

	maxSightings  = 1 << 16 // maxSightings bounds the remembered packets.
	maxTranslated = 1 << 17 // maxTranslated bounds the flows that are known to be translated copies.
)

// copies finds the packets that a capture contains more than once. That happens with a mirror port, and
// with "tcpdump -i any" on a host that routes, bridges or translates for containers. Two packets are
// the same if they differ only in fields that routers and NAT change. The second is a copy if it
// appears on another interface. A cooked capture of version 1 does not name interfaces. There, a TCP
// segment is a copy if it reappears at once with the same IPv4 identification, which a host does not
// reuse.
//
// For a connection that passes through NAT, the addresses that appear first are kept in both
// directions. The zero value is ready to use.
type copies struct {
	recent     map[uint64]sighting
	ring       []uint64 // ring holds the keys of recent. The oldest is at the index next.
	next       int
	translated map[parsers.FlowKey]bool
	hash       *xxhash.Digest
	twice      uint64 // twice counts the packets that may be copies, but were replayed.
}

// A sighting is when and where a packet was seen.
type sighting struct {
	at  time.Duration
	tap tap
	key parsers.FlowKey
	id  int // id is the index of the packet's fingerprint in the ring.
}

// A tap is where a packet was captured, as far as the capture records that.
type tap struct {
	iface  int
	detail [24]byte
}

// seen reports whether a packet is a copy of an earlier one.
func (c *copies) seen(at time.Duration, p *pcap.Packet) bool {
	key := flowOf(p.Data)
	if c.translated[key] {
		return true
	}
	t := tap{p.Interface, p.Tap}
	f := c.fingerprint(p.Data)
	was, before := c.recent[f.sum]
	recent := before && at-was.at <= copyWithin
	sameFlow := was.key == key
	repeatsAtOnce := f.tcp && sameFlow && at-was.at <= twiceWithin
	switch {
	case !recent, !f.tcp && !sameFlow:
	case was.tap != t && sameFlow:
		return true
	case was.tap != t:
		c.translate(key)
		return true
	case !repeatsAtOnce:
	case p.Blurred && f.id != 0:
		return true
	case f.body: // Hosts do send duplicate ACKs, so only payload is suspicious.
		c.twice++
	}
	c.note(f.sum, sighting{at: at, tap: t, key: key})
	return false
}

// translate records that a flow is a translated copy of one that is replayed.
func (c *copies) translate(key parsers.FlowKey) {
	if c.translated == nil || len(c.translated) >= maxTranslated {
		c.translated = make(map[parsers.FlowKey]bool)
	}
	c.translated[key] = true
	c.translated[key.Reverse()] = true
}

// note remembers a packet in place of the oldest one.
func (c *copies) note(sum uint64, s sighting) {
	if c.recent == nil {
		c.recent = make(map[uint64]sighting)
	}
	if len(c.ring) < maxSightings {
		c.ring = append(c.ring, 0)
	}
	if old := c.ring[c.next]; c.recent[old].id == c.next {
		delete(c.recent, old)
	}
	s.id = c.next
	c.ring[c.next] = sum
	c.recent[sum] = s
	c.next = (c.next + 1) % maxSightings
}

// A fingerprint identifies a packet on any interface.
type fingerprint struct {
	sum  uint64 // sum is the hash of the fields that do not change on the way.
	id   uint16 // id is the IPv4 identification, or 0.
	tcp  bool   // tcp is set for a TCP segment, whose addresses and ports are not hashed.
	body bool   // body is set if that segment has a payload.
}

// fingerprint hashes the fields that do not change on a packet's way. It leaves out the time to live
// and the IP checksum. For TCP, it also leaves out the addresses, the ports and the TCP checksum.
func (c *copies) fingerprint(p []byte) (f fingerprint) {
	if c.hash == nil {
		c.hash = xxhash.New()
	}
	c.hash.Reset()
	segment := tcpOf(p)
	f.tcp = segment != nil
	if p[0]>>4 == 4 {
		f.id = binary.BigEndian.Uint16(p[4:])
		c.write(p[:8])
		c.write(p[9:10])
	} else {
		c.write(p[:7])
	}
	switch {
	case f.tcp:
		f.body = len(segment) > int(segment[12]>>4)*4
		c.write(segment[4:16])
		c.write(segment[18:])
	case p[0]>>4 == 4:
		c.write(p[12:])
	default:
		c.write(p[8:])
	}
	f.sum = c.hash.Sum64()
	return f
}

func (c *copies) write(b []byte) { _, _ = c.hash.Write(b) } // A hash never fails.
