package replay

import (
	"fmt"
	"time"

	"github.com/klauspost/compress/zstd"

	"sheaf/engine/aggregate"
)

// A Rival is what the same packets would have cost with an alternative to sheaf. These are the names:
//
//   - "plain" is the packets without a tunnel.
//   - "header-compression" is an optimistic model of ROHC.
//   - "zstd-3" and "zstd-19" use one zstd stream per direction, which is flushed with every frame. The
//     levels are "default" and "best" of klauspost/compress. Its "ultra" is closer to level 19 of the
//     reference encoder, and needs up to 27 % fewer bytes for the recorded captures, but takes minutes.
//   - "compressing-bridge" is a second broker at the site. It is absent if most messages cannot be
//     read.
//
// Header compression and zstd send at the same moments as sheaf, over the same kind of link, and also
// use thin datagrams. They do not pay for the digest and the acknowledgement that a frame has.
type Rival struct {
	Name           string `json:"name"`
	Bytes          uint64 `json:"bytes"` // Bytes excludes the transport's overhead.
	CarrierPackets uint64 `json:"carrier_packets"`
	BytesWire      uint64 `json:"bytes_wire"`
	BytesUp        uint64 `json:"bytes_wire_up"`
	BytesDown      uint64 `json:"bytes_wire_down"`
}

// A rival is another compressor at both ends of a link of its own.
type rival struct {
	name   string
	coders [2]coder // coders is indexed by Direction.
	link   *rivalLink
	bytes  uint64
}

// A coder returns the compressed size of a frame's packets, which are borrowed for the call.
type coder interface {
	size(l *sentLog) (int, error)
}

func newRivals(cfg *Config) ([]*rival, error) {
	rivals := []*rival{{
		name:   "header-compression",
		coders: [2]coder{headers{newHeaderModel()}, headers{newHeaderModel()}},
		link:   newRivalLink(cfg),
	}}
	for _, level := range []int{3, 19} {
		v := &rival{name: fmt.Sprintf("zstd-%d", level), link: newRivalLink(cfg)}
		for d := range v.coders {
			var err error
			if v.coders[d], err = newZstdStream(level); err != nil {
				return nil, err
			}
		}
		rivals = append(rivals, v)
	}
	return rivals, nil
}

// frame sends the packets of one of sheaf's frames. For a report, it sends only an answer that is owed.
func (v *rival) frame(d Direction, now time.Duration, l *sentLog, m *aggregate.Merger) (err error) {
	f := rivalFrame{packets: len(l.entries), asks: m.Asks()}
	if v.link.peerAwaitsAnswer(d) {
		f.asks = m.AsksInAnswer()
	}

	if f.packets > 0 {
		f.size, err = v.coders[d].size(l)
	}
	if f.packets > 0 || v.link.owesAnswer(d) {
		v.bytes += uint64(f.size)
		v.link.send(d, now, f)
	}
	return err
}

// compared returns the cost of the packets without a tunnel, followed by that of each rival.
func (r *Replay) compared() []Rival {
	up, down := r.ways[Up].BytesIn, r.ways[Down].BytesIn
	out := []Rival{{Name: "plain", Bytes: up + down, BytesWire: up + down, BytesUp: up, BytesDown: down}}
	for _, v := range r.rivals {
		up, down := v.link.ways[Up], v.link.ways[Down]
		out = append(out, Rival{
			Name: v.name, Bytes: v.bytes, CarrierPackets: up.CarrierPackets + down.CarrierPackets,
			BytesWire: up.BytesWire + down.BytesWire, BytesUp: up.BytesWire, BytesDown: down.BytesWire,
		})
	}
	if v, ok := r.bridge.rival(); ok {
		out = append(out, v)
	}
	return out
}

// headers is header compression alone. Each packet of a frame is preceded by its length.
type headers struct{ model *headerModel }

func (h headers) size(l *sentLog) (int, error) {
	n := 0
	for i := range l.entries {
		c := h.model.cost(l.packet(&l.entries[i]))
		n += c + varint(uint32(c))
	}
	return n, nil
}

// A zstdStream compresses one packet after another. Their own length fields delimit them.
type zstdStream struct {
	enc *zstd.Encoder
	out counter
}

type counter int

// Write adds the length of p to the counter.
func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

func newZstdStream(level int) (*zstdStream, error) {
	z := &zstdStream{}
	var err error
	z.enc, err = zstd.NewWriter(&z.out,
		zstd.WithEncoderLevel(min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression)),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, fmt.Errorf("starting a zstd stream of level %d: %w", level, err)
	}
	return z, nil
}

func (z *zstdStream) size(l *sentLog) (int, error) {
	before := z.out
	if _, err := z.enc.Write(l.bytes); err != nil {
		return 0, fmt.Errorf("compressing with zstd: %w", err)
	}
	if err := z.enc.Flush(); err != nil {
		return 0, fmt.Errorf("compressing with zstd: %w", err)
	}
	return int(z.out - before), nil
}
