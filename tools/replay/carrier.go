package replay

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/thin"
	"sheaf/internal/base/linksize"
	"sheaf/internal/core/estimate"
	"sheaf/tunnel"
)

// CarrierPayload was the number of a frame's bytes that replay counted for each packet of the transport.
//
// Deprecated: The transports' packets are smaller, and replay no longer uses this value.
const CarrierPayload = 1350

const (
	// probeKeepalives is how many keepalive intervals a peer may be silent before it is probed.
	probeKeepalives = 8
	// maxRepeated is the size of the largest packet that Link.Repeat sends twice.
	maxRepeated = header.IPv4MinimumSize + header.UDPMinimumSize + linksize.UDPPayload/2
)

// Carried counts what crossed the link.
type Carried struct {
	CarrierPackets uint64 `json:"carrier_packets"`
	// BytesWire is the size of those packets, from the IP header on.
	BytesWire uint64 `json:"bytes_wire"`
	// BytesAcks is the part of BytesWire for the transport's acknowledgements and for frames without
	// packets.
	BytesAcks uint64 `json:"bytes_acknowledgements"`
	// BytesKeepalives is the part of BytesWire for keepalives and probes.
	BytesKeepalives uint64 `json:"bytes_keepalives"`
}

func (c *Carried) add(o *Carried) {
	c.CarrierPackets += o.CarrierPackets
	c.BytesWire += o.BytesWire
	c.BytesAcks += o.BytesAcks
	c.BytesKeepalives += o.BytesKeepalives
}

// A carrier models the transport of a Link. It counts the packets that carry frames, the keepalives, and
// the acknowledgements that need a packet of their own (RFC 9000 section 13.2.2, RFC 9293 section
// 3.8.6.3). Without a Link, it counts only the packets that carry frames. Its arrays are indexed by
// Direction.
type carrier struct {
	Link
	estimate.Transport
	tcp bool

	ways       [2]Carried
	ackAt      [2]time.Duration // ackAt is when an acknowledgement is due, or never.
	sentAt     [2]time.Duration // sentAt is when the last packet was sent.
	bulkAt     time.Duration    // bulkAt is when the bulk lane's TCP connection sent its last keepalive.
	delayedACK [2]delayedACK
}

// A delayedACK models when Linux's TCP delays an ACK. After a pause, Linux acknowledges each of the next few
// segments immediately. It does not do so if its recent replies came soon enough to carry the ACK (see
// TCP_QUICKACK in tcp(7)).
type delayedACK struct {
	cameAt  time.Duration // cameAt is when the last data arrived.
	quick   int           // quick is how many more segments are acknowledged immediately.
	answers bool
}

// came records the arrival of a segment, and reports whether it is acknowledged immediately.
func (a *delayedACK) came(now time.Duration) bool {
	const (
		pause     = 200 * time.Millisecond
		quickAcks = 16
	)
	a.quick--
	if now-a.cameAt > pause {
		a.quick = quickAcks
	}
	a.cameAt = now
	return a.quick > 0 && !a.answers
}

func newCarrier(cfg *Config) *carrier {
	c := &carrier{ackAt: [2]time.Duration{never, never}}
	if cfg.Link == nil {
		c.Transport = estimate.Transport{Overhead: cfg.Overhead, Payload: linksize.UDPPayload}
		return c
	}
	c.Transport = estimate.TransportOf(cfg.Link.Carrier)
	c.Link = *cfg.Link
	c.tcp = c.Carrier != tunnel.QUIC
	c.Repeat = c.Repeat && !c.tcp
	return c
}

// count counts n packets that each have size bytes over IPv4, and returns their cost.
func (c *carrier) count(d Direction, n, size int) uint64 {
	if c.Repeat && size <= maxRepeated {
		n *= 2
	}
	if c.IPv6 {
		size += estimate.IPv6Extra
	}
	c.ways[d].CarrierPackets += uint64(n)
	c.ways[d].BytesWire += uint64(n * size)
	return uint64(n * size)
}

// A burst is what one end of a lane sends at one moment.
type burst struct {
	*thin.Output
	// extra is added to the burst's size. It stands for packets that are missing from the capture.
	extra int
	// isReport is set if its frames have no packets.
	isReport bool
}

// carry counts a burst, and returns the cost of the packets that carry it.
func (c *carrier) carry(d Direction, now time.Duration, b burst) (bytes int) {
	c.advance(now)
	for _, datagram := range b.Datagrams {
		bytes += c.datagram(d, now, len(datagram.Payload)+b.extra)
		b.extra = 0
	}
	if len(b.Stream) > 0 {
		bytes += c.stream(d, now, len(b.Stream)+b.extra)
	}
	if b.isReport {
		c.ways[d].BytesAcks += uint64(bytes)
	}
	return bytes
}

// datagram counts a thin datagram, and returns its cost.
func (c *carrier) datagram(d Direction, now time.Duration, payload int) int {
	c.sentAt[d] = now
	return int(c.count(d, 1, estimate.Datagram(payload)))
}

// stream counts a write of n bytes to the stream. It returns their cost without the acknowledgements.
func (c *carrier) stream(d Direction, now time.Duration, n int) (bytes int) {
	c.sentAt[d] = now
	c.ackAt[d] = never
	if a := &c.delayedACK[d]; now-a.cameAt < c.AckDelay {
		a.answers = true
	}
	for ; n > 0; n -= c.Payload {
		bytes += int(c.count(d, 1, c.Overhead+min(n, c.Payload)))
		quickAck := c.tcp && c.delayedACK[1-d].came(now)
		secondPacket := c.ackAt[1-d] != never
		if quickAck || secondPacket {
			c.acknowledge(1-d, now)
		} else if c.Ack > 0 {
			c.ackAt[1-d] = now + c.AckDelay
		}
	}
	return bytes
}

func (c *carrier) acknowledge(d Direction, at time.Duration) {
	c.ways[d].BytesAcks += c.count(d, 1, c.Ack)
	c.sentAt[d] = max(c.sentAt[d], at)
	c.ackAt[d] = never
}

// advance counts the acknowledgements and keepalives that the transport sends up to now.
func (c *carrier) advance(now time.Duration) {
	for d, at := range c.ackAt {
		if at <= now {
			c.acknowledge(Direction(d), at)
			c.delayedACK[d].answers = false
		}
	}
	if c.Keepalive <= 0 {
		return
	}
	periods := func(since *time.Duration, every time.Duration) int {
		n := max(now-*since, 0) / every
		*since += n * every
		return int(n)
	}
	keep := func(d Direction, n, size int) { c.ways[d].BytesKeepalives += c.count(d, n, size) }
	if c.tcp { // Each lane has a connection of its own, whose interval soon reaches its limit.
		n := periods(&c.sentAt[Down], probeKeepalives*c.Keepalive) + periods(&c.bulkAt, probeKeepalives*c.Keepalive)
		keep(Up, n, c.Ack)
		keep(Down, n, c.Ack)
		return
	}
	probes := periods(&c.sentAt[Down], probeKeepalives*c.Keepalive)
	keep(Up, periods(&c.sentAt[Up], c.Keepalive), estimate.QUICKeepalive)
	keep(Up, probes, estimate.QUICProbe)
	keep(Down, probes, c.Ack)
}
