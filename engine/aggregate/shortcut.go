package aggregate

import (
	"bytes"
	"fmt"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
)

// SkipDecoding joins two new ends of a lane for a simulation that needs only the frames. Each Expander then takes the
// packets directly from the other end's Merger, which halves the CPU time. The frames and the order of the packets
// stay the same, but nothing verifies the frames, and an Observer is not told what its end receives.
func SkipDecoding(a, b *Lane) {
	for _, ends := range [][2]*Lane{{a, b}, {b, a}} {
		s := &shortcut{waiting: make(map[*codec.Flow][]codec.Original)}
		ends[0].Merger.shortcut = s
		ends[1].Expander.shortcut = s
	}
}

// A shortcut carries the contents of frames from a Merger to an Expander in the same process.
type shortcut struct {
	// waiting has the packets of the next frame by flow, the oldest first. Verbatim packets have the flow nil.
	waiting map[*codec.Flow][]codec.Original
	// frames has those that the Expander has yet to be given, the oldest first. The simulated link bounds them.
	frames []skippedFrame
}

type skippedFrame struct {
	codec.Summary
	digest wire.Digest
}

// noteOriginal gives the shortcut a copy of the packet that has just been added. f is nil for a verbatim packet.
func (m *Merger) noteOriginal(f *flow, packet []byte) {
	original := codec.Original{Packet: bytes.Clone(packet)}
	var key *codec.Flow
	if f != nil {
		key = &f.Flow
		original.Payload = original.Packet[len(packet)-len(m.seg.Payload()):]
		if m.pending.list[f.group.index()].Opened {
			original.Opened = bytes.Clone(m.opened)
		}
	}
	m.shortcut.waiting[key] = append(m.shortcut.waiting[key], original)
}

// send queues the frame that has just been encoded.
func (s *shortcut) send(e *codec.Encoder, p *pending) {
	s.frames = append(s.frames, skippedFrame{e.Summarise(p.list, s.next), p.digest})
}

// next removes the oldest waiting packet of a flow.
func (s *shortcut) next(f *codec.Flow) codec.Original {
	packets := s.waiting[f]
	if len(packets) == 1 {
		delete(s.waiting, f)
	} else {
		s.waiting[f] = packets[1:]
	}
	return packets[0]
}

// skip replaces expand for an Expander with a shortcut.
func (x *Expander) skip(f wire.Frame) error {
	s := x.shortcut
	if len(s.frames) == 0 || s.frames[0].digest != f.Digest {
		return fmt.Errorf("%w: it is not the other end's next frame", ErrFrame)
	}
	summary := s.frames[0].Summary
	s.frames[0] = skippedFrame{}
	s.frames = s.frames[1:]

	if err := x.decoder.Skip(summary); err != nil {
		return err
	}
	x.packets = summary.Packets
	x.informMerger()
	return nil
}
