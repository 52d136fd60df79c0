package replay

import (
	"fmt"
	"time"

	"github.com/klauspost/compress/zstd"
)

// A Rival is what the same packets would have cost otherwise.
//
//   - "plain": as they are, without a tunnel;
//   - "header-compression": see headerModel;
//   - "zstd-3", "zstd-19": one zstd stream a direction, flushed at every frame.
//     The levels are klauspost/compress's "default" and "best". Its "ultra" is nearer to
//     the reference's 19: up to 27 % fewer bytes of the recorded captures, in minutes.
//   - "compressing-bridge": see bridge. It is absent if most messages cannot be read.
//
// All but the first and the last go at the same moments over the same kind of link, in thin datagrams
// too, and pay nothing for the digest and the acknowledgement that a frame has.
type Rival struct {
	Name           string `json:"name"`
	Bytes          uint64 `json:"bytes"` // without the carrier's
	CarrierPackets uint64 `json:"carrier_packets"`
	BytesWire      uint64 `json:"bytes_wire"`
	BytesUp        uint64 `json:"bytes_wire_up"`
	BytesDown      uint64 `json:"bytes_wire_down"`
}

// A rival is another coder at both ends of a link of its own.
type rival struct {
	name   string
	coders [2]coder // by Direction
	link   *rivalLink
	bytes  uint64
}

// A coder tells how many bytes it makes of the packets of a frame, which are borrowed.
type coder interface {
	size(l *ledger) (int, error)
}

func newRivals(cfg *Config) ([]*rival, error) {
	rivals := []*rival{{name: "header-compression", coders: [2]coder{headers{newHeaderModel()}, headers{newHeaderModel()}}, link: newRivalLink(cfg)}}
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

// frame sends the packets of one. For a frame without any it only answers datagrams that ask.
func (v *rival) frame(d Direction, now time.Duration, l *ledger, asks bool) (err error) {
	f := rivalFrame{packets: len(l.entries), asks: asks}
	if f.packets > 0 {
		f.size, err = v.coders[d].size(l)
	}
	if f.packets > 0 || v.link.owesAnswer(d) {
		v.bytes += uint64(f.size)
		v.link.send(d, now, f)
	}
	return err
}

// compared returns what the rivals cost, behind no tunnel at all.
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

// headers is header compression alone. Each packet of a frame has its length
// before it.
type headers struct{ model *headerModel }

func (h headers) size(l *ledger) (int, error) {
	n := 0
	for i := range l.entries {
		c := h.model.cost(l.packet(&l.entries[i]))
		n += c + varint(uint32(c))
	}
	return n, nil
}

// A zstdStream compresses the packets one after the other; their own length
// fields tell where one ends.
type zstdStream struct {
	enc *zstd.Encoder
	out counter
}

type counter int

// Write counts.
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

func (z *zstdStream) size(l *ledger) (int, error) {
	before := z.out
	if _, err := z.enc.Write(l.bytes); err != nil {
		return 0, fmt.Errorf("compressing with zstd: %w", err)
	}
	if err := z.enc.Flush(); err != nil {
		return 0, fmt.Errorf("compressing with zstd: %w", err)
	}
	return int(z.out - before), nil
}
