package logins

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// This file reads the few fields of MQTT messages that spans do not describe. Sections are those of MQTT 5.0.

const (
	// maxID is how many bytes of a client identifier are kept. AWS IoT Core allows no more.
	maxID = 128
	// maxConnect is how far into a CONNECT's body the identifier is looked for. It follows the properties.
	maxConnect = 384
	// maxAwaited limits the requests of a connection that await their acknowledgements.
	// Further messages are only counted.
	maxAwaited = 64
	// maxFilters is how many bytes of a SUBSCRIBE tell it from others.
	maxFilters = 256
	// longMessage is the size from which a broker's message may hold up the acknowledgements behind it on a slow link.
	longMessage = 16 << 10
	// maxMarker is more than decryption leaves of the end of a record without padding.
	maxMarker = 24

	level5 = 5
	// firstFailure is the lowest reason code that reports a failure (section 2.4).
	firstFailure = 0x80
)

// A request is a PUBLISH or a SUBSCRIBE that awaits its acknowledgement.
type request struct {
	at uint32 // at is in seconds.
	id uint16
	// subject is a hash of the topic or the filters. Its lowest bit is set for a SUBSCRIBE.
	subject uint16
}

func (r request) isPublish() bool { return r.subject&1 == 0 }

func seconds(d time.Duration) uint32 { return uint32(max(d, 0) / time.Second) }

// publishes counts the awaited messages that were sent before the given second.
func (c *conn) publishes(before uint32) (n int) {
	if c.surplusAt < before {
		n = c.surplus
	}
	for _, r := range c.awaited {
		if r.isPublish() && r.at < before {
			n++
		}
	}
	return n
}

// overdue counts the messages whose acknowledgements are overdue, and returns when the first was sent.
func (t *Table) overdue(now time.Duration, c *conn) (n int, oldest time.Duration) {
	if c.login != loginAccepted {
		return 0, 0
	}
	at := uint32(math.MaxUint32)
	if c.surplus > 0 {
		at = c.surplusAt
	}
	if first := slices.IndexFunc(c.awaited, request.isPublish); first >= 0 {
		at = min(at, c.awaited[first].at)
	}
	return c.publishes(seconds(now - t.ackTimeout())), time.Duration(at) * time.Second
}

// A piece is the part of a message that one span covers.
type piece struct {
	*parsers.Span
	// bytes is borrowed from the packet. It may begin with a WebSocket header or with markers of decrypted TLS.
	bytes    []byte
	isMasked bool
	isMarker bool // isMarker is set if it is not a part of a message, but what decryption has left of a record's end.
}

// mask returns the hole that describes the WebSocket mask, or nil.
func (m *piece) mask() *parsers.Hole {
	if m.NumHoles == 0 || m.Holes[0].Kind != parsers.HoleMask {
		return nil
	}
	return &m.Holes[0]
}

// start returns where a client's message begins or continues, after any WebSocket header.
func (m *piece) start() int {
	if h := m.mask(); h != nil {
		return h.Off + h.Len
	}
	return 0
}

// read fills as much of dst as there are bytes from an offset on, without their mask, and returns that part.
func (m *piece) read(dst []byte, from int) []byte {
	dst = dst[:copy(dst, m.bytes[min(from, len(m.bytes)):])]
	if h := m.mask(); h != nil && m.isMasked {
		parsers.MaskInPlace(dst, h.Key, uint8(int(h.Phase)+from-m.start())&3)
	}
	return dst
}

// packetID returns the packet identifier, or 0 if the piece does not have all of one.
func (m *piece) packetID() uint16 {
	for _, h := range m.Holes[:m.NumHoles] {
		if h.Kind == parsers.HoleBig {
			var id [2]byte
			m.read(id[:], h.Off)
			return binary.BigEndian.Uint16(id[:])
		}
	}
	return 0
}

func (m *piece) body() []byte { return m.bytes[min(m.Body, len(m.bytes)):] }

// content returns the piece's bytes without their framing and their mask. The result is borrowed from the packet.
func (m *piece) content() []byte {
	from := min(m.Lead, len(m.bytes))
	if m.isMasked && m.mask() != nil {
		return m.read(make([]byte, len(m.bytes)-from), from)
	}
	return m.bytes[from:]
}

// shiftHeader returns header with the piece's bytes before the body shifted into it.
func (m *piece) shiftHeader(header uint64) uint64 {
	var buf [8]byte
	from := max(m.start(), m.Body-len(buf))
	for _, b := range m.read(buf[:max(m.Body-from, 0)], from) {
		header = header<<8 | uint64(b)
	}
	return header
}

// pieces yields the spans of a packet with their bytes.
func (p *Packet) pieces(yield func(piece) bool) {
	rest := p.Payload
	for i := range p.Spans {
		s := &p.Spans[i]
		isSurplus := i >= codec.MaxSpans-1 // The codec joins those spans into an opaque one.
		isMarker := p.Decrypted && s.Protocol == parsers.Opaque && s.Len-s.Body <= maxMarker && !isSurplus
		if !yield(piece{Span: s, bytes: rest[:s.Len], isMasked: p.Direction == tunnel.Received, isMarker: isMarker}) {
			return
		}
		rest = rest[s.Len:]
	}
}
