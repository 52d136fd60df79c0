package replay

import (
	"compress/flate"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"io"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/split/estimate"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// BridgeName is the name of the [Rival] that models a compressing broker bridge.
const BridgeName = "compressing-bridge"

const (
	bridgeMSS = 1448
	// syncMarker is the length of the constant that ends a deflate flush (RFC 7692 section 7.2.1).
	syncMarker = 4
	// fanOutTime is how long after a message an identical one to another client counts as a copy.
	fanOutTime = time.Second
	// maxFanOuts bounds the remembered messages. At the bound, all are forgotten.
	maxFanOuts = 1 << 16
)

// A bridge models a second broker at the site, linked to the first by one compressed TCP
// connection. Only topics and bodies cross the link, once per fan-out, in batches of one window.
// The model is optimistic: it has no encryption, keepalives or application acknowledgements.
type bridge struct {
	registry *parsers.Registry
	window   time.Duration
	headers  uint64 // headers is the size of a segment without payload.
	ways     [2]bridgeWay
	fanOuts  map[uint64]fanOut // fanOuts is keyed by the hash of a record.
	seed     maphash.Seed
	// readable counts the bytes of messages. Unreadable bytes are encrypted, masked or of an
	// unknown protocol; the model forwards them as they are.
	readable, unreadable uint64

	decoder parsers.Decoder
	segment parsers.Segment
	spans   []parsers.Span
	record  []byte
}

// A bridgeFlow is the bridge's state for one flow.
type bridgeFlow struct {
	stream parsers.Stream
	next   seqnum.Value // next is the first sequence number that is not a retransmission.
}

// A fanOut records the first receiver of a message.
type fanOut struct {
	first *bridgeFlow
	at    time.Duration
}

// A bridgeWay is one direction of the bridge. It tries two compressors, and the better one counts.
type bridgeWay struct {
	due     time.Duration // due is when the open batch ends, or never.
	streams [2]bridgeStream
}

// A bridgeStream counts the output of one compressor.
type bridgeStream struct {
	compressor interface {
		io.Writer
		Flush() error
	}
	batch                 *counter
	implied               counter // implied is the part of each batch that need not be sent.
	bytes, segments, acks uint64
}

func newBridge(cfg *Config, window time.Duration) (*bridge, error) {
	b := &bridge{
		registry: cfg.Lane.Registry,
		window:   window,
		headers:  estimate.TCPHeaders,
		fanOuts:  make(map[uint64]fanOut),
		seed:     maphash.MakeSeed(),
	}
	if cfg.Link != nil && cfg.Link.IPv6 {
		b.headers += estimate.IPv6Extra
	}
	for d := range b.ways {
		z, err := newZstdStream(19)
		if err != nil {
			return nil, err
		}
		deflated := new(counter)
		deflate, err := flate.NewWriter(deflated, flate.BestCompression)
		if err != nil {
			return nil, err
		}
		b.ways[d] = bridgeWay{
			never,
			[2]bridgeStream{
				{compressor: z.enc, batch: &z.out},
				{compressor: deflate, batch: deflated, implied: syncMarker},
			},
		}
	}
	return b, nil
}

// add forwards the messages in a packet, which is borrowed for the call.
func (b *bridge) add(at time.Duration, f *flow, packet []byte) error {
	err := b.flush(at)
	way := &b.ways[f.dir]
	payload := b.scan(f, packet)
	for i := range b.spans {
		span := &b.spans[i]
		record := b.recordOf(span, payload[:span.Len])
		payload = payload[span.Len:]
		if len(record) == 0 {
			continue
		}
		if f.dir == Down && b.isCopy(at, f.bridged, record) {
			continue
		}
		way.due = min(way.due, at+b.window)
		for _, s := range way.streams {
			_, writeErr := s.compressor.Write(record)
			err = errors.Join(err, writeErr)
		}
	}
	return err
}

// scan sets b.spans and returns the payload that they cover. A retransmission has none.
func (b *bridge) scan(f *flow, packet []byte) []byte {
	seg := &b.segment
	b.spans = b.spans[:0]
	if b.decoder.Decode(packet, seg) != nil || seg.TransportLen == 0 {
		b.unreadable += uint64(len(packet))
		return nil
	}
	tcp := seg.Key.Proto == ip.TCP
	seq := seqnum.Value(seg.Seq)
	isSYN := tcp && seg.Flags&parsers.FlagSYN != 0
	if f.bridged == nil || isSYN {
		f.bridged = &bridgeFlow{next: seq}
	}
	end := seq.Add(seqnum.Size(len(seg.Payload())))
	isOld := seq.LessThan(f.bridged.next) && end.LessThanEq(f.bridged.next)
	if tcp && isOld {
		return nil
	}
	f.bridged.next = end
	b.spans = f.bridged.stream.Scan(b.registry, seg, b.spans)
	return seg.Payload()
}

// recordOf returns what the bridge sends for a span. The result is borrowed until the next call.
func (b *bridge) recordOf(span *parsers.Span, data []byte) []byte {
	masked := slices.ContainsFunc(span.Holes[:span.NumHoles], func(h parsers.Hole) bool {
		return h.Kind == parsers.HoleMask
	})
	switch {
	case span.Class != parsers.ClassData:
		return nil
	case span.Protocol == parsers.Opaque, b.registry.Encrypted(span.Protocol), masked:
		b.unreadable += uint64(len(data))
		return data
	case span.Body == span.Len, !b.hasContent(span):
		return nil
	}
	b.readable += uint64(len(data))
	body := data[span.Body:]
	if span.At > 0 {
		return body
	}
	b.record = append(binary.AppendUvarint(b.record[:0], uint64(len(span.Event))), span.Event...)
	b.record = append(binary.AppendUvarint(b.record, uint64(len(body))), body...)
	return b.record
}

// hasContent reports whether a span continues a message, has a topic, or is of a type that carries content.
func (b *bridge) hasContent(span *parsers.Span) bool {
	return span.At > 0 || span.Event != nil || slices.Contains(b.registry.Protocol(span.Protocol).Content, span.Name)
}

// isCopy reports whether the record has just been sent for another client.
func (b *bridge) isCopy(at time.Duration, to *bridgeFlow, record []byte) bool {
	key := maphash.Bytes(b.seed, record)
	if f, ok := b.fanOuts[key]; ok && f.first != to && at-f.at <= fanOutTime {
		return true
	}
	if len(b.fanOuts) == maxFanOuts {
		clear(b.fanOuts)
	}
	b.fanOuts[key] = fanOut{to, at}
	return false
}

// flush sends the batches that were due before now. Every second segment and the end of a
// batch are acknowledged.
func (b *bridge) flush(now time.Duration) (err error) {
	for d := range b.ways {
		way := &b.ways[d]
		if way.due >= now {
			continue
		}
		way.due = never
		for i := range way.streams {
			s := &way.streams[i]
			err = errors.Join(err, s.compressor.Flush())
			*s.batch -= s.implied
			segments := uint64(*s.batch+bridgeMSS-1) / bridgeMSS
			s.bytes += uint64(*s.batch)
			s.segments += segments
			s.acks += (segments + 1) / 2
			*s.batch = 0
		}
	}
	return err
}

// rival returns the bridge's cost. It reports false if most of the traffic was unreadable,
// because a real bridge would see the plaintext or could not carry the traffic at all.
func (b *bridge) rival() (Rival, bool) {
	v := Rival{Name: BridgeName}
	var wire [2]uint64
	for d, way := range b.ways {
		s := way.streams[0]
		if way.streams[1].bytes < s.bytes {
			s = way.streams[1]
		}
		v.Bytes += s.bytes
		v.CarrierPackets += s.segments + s.acks
		wire[d] += s.bytes + s.segments*b.headers
		wire[1-d] += s.acks * b.headers
	}
	v.BytesUp = wire[Up]
	v.BytesDown = wire[Down]
	v.BytesWire = wire[Up] + wire[Down]
	return v, b.readable > b.unreadable
}
