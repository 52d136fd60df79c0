package replay

import (
	"fmt"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// An end is one gateway's end of a lane.
type end struct {
	class tunnel.Class
	dir   Direction // dir is the direction in which it sends.
	peer  *end

	codec    *aggregate.Lane
	core     *lanecore.End // core decides what it sends, and when.
	sentLog  sentLog
	batchEnd time.Duration // batchEnd is when the latest batch was sent.
}

// newEnds returns both ends of a lane, indexed by Direction.
func (r *Replay) newEnds(class tunnel.Class) (ends [2]*end, err error) {
	for d := range ends {
		cfg := r.cfg.Lane
		if class == tunnel.ClassMessages {
			cfg.TLS = r.tables[d]
		}
		codec, err := newCodec(cfg, class)
		if err != nil {
			return ends, err
		}
		ends[d] = &end{class: class, dir: Direction(d), codec: codec, core: lanecore.New(r.cfg.core(codec, class))}
	}
	ends[Up].peer, ends[Down].peer = ends[Down], ends[Up]
	if r.cfg.SkipDecoding {
		aggregate.SkipDecoding(ends[Up].codec, ends[Down].codec)
	}
	return ends, nil
}

// newCodec returns the codec of a lane on a gateway that has memory to spare.
func newCodec(cfg aggregate.Config, class tunnel.Class) (*aggregate.Lane, error) {
	cfg.Interactive = class == tunnel.ClassBulk
	codec, err := aggregate.NewLane(cfg)
	if err != nil {
		return nil, fmt.Errorf("starting a lane: %w", err)
	}
	if class == tunnel.ClassMessages {
		codec.SetSpare(int(cfg.Limits.Model))
	}
	return codec, nil
}

// take returns the packet that the next decoded one of a flow should equal. It reports false if f is nil,
// or if this end has no packet of it left.
func (e *end) take(f *flow) (sent []byte, number int, ok bool) {
	isOurs := f != nil && f.dir == e.dir && f.of.class == e.class
	if !isOurs || f.first == 0 {
		return nil, 0, false
	}
	sent, number = e.sentLog.take(f)
	return sent, number, true
}

// endOf returns the end that sends a flow's packets.
func (r *Replay) endOf(f *flow) *end { return r.ends[f.of.class][f.dir] }

// classify returns the lane for the conversation that a packet begins. A gateway counts the servers that
// it decrypts as brokers. A SYN does not show which those are, so with session keys, all TCP counts.
func (r *Replay) classify(f *flow, packet []byte) tunnel.Class {
	mayDecrypt := r.cfg.Secrets != nil && f.key.Proto == ip.TCP
	if mayDecrypt || (r.split != nil && r.split.covers(f)) {
		return tunnel.ClassMessages
	}
	var h ip.Header
	_ = h.Parse(packet) // A malformed packet has a lane too.
	return lanecore.Classify(&h, func(port uint16) bool { return r.sides.known[port] })
}
