package codec

import (
	"bytes"
	"slices"

	"sheaf/parsers"
)

// A Summary holds the effects that decoding a frame has on the peer's Encoder and Sealer. A simulation that has both
// ends in one process can apply it instead of decoding the frame.
type Summary struct {
	// Packets has the frame's packets in the order in which a Decoder would rebuild them.
	Packets [][]byte

	acked    uint64
	spare    uint8
	items    []item
	segments []sealedSegment // segments is empty unless the lane can carry decrypted TLS.
}

// An Original is a packet that has been added to a frame. Its bytes are owned.
type Original struct {
	Packet  []byte
	Payload []byte // Payload is the end of Packet.
	Opened  []byte // Opened is the decrypted payload, if the packet's group has one.
}

// A sealedSegment is what a Sealer learns about one member of a group.
type sealedSegment struct {
	Original
	key      parsers.FlowKey
	cid      CID
	fresh    bool
	kind     Kind
	flags    uint8
	isOpened bool
	secrets  []byte // secrets is owned.
}

// Summarise returns the Summary of the frame that has just been encoded from the given groups. next must return the
// oldest remaining packet of a flow, which is nil for verbatim packets.
func (e *Encoder) Summarise(groups []Group, next func(*Flow) Original) Summary {
	s := Summary{Packets: make([][]byte, 0, packets(groups)), acked: e.acked, spare: e.spare, items: slices.Clone(e.items)}
	for i := range groups {
		g := &groups[i]
		if g.Kind == Verbatim {
			s.Packets = append(s.Packets, next(nil).Packet)
			continue
		}

		for k := range g.Members {
			mb := &g.Members[k]
			original := next(mb.Flow)
			s.Packets = append(s.Packets, original.Packet)
			if e.seals {
				s.segments = append(s.segments, sealedSegment{
					Original: original, key: mb.Flow.Key, cid: mb.cid, fresh: mb.fresh,
					kind: g.Kind, flags: g.Flags, isOpened: g.Opened, secrets: bytes.Clone(g.Secrets),
				})
			}
		}
	}
	return s
}

// Skip replaces Decode for a frame with the given Summary. The Decoder learns nothing from that frame, so it must skip
// all frames of its epoch.
func (d *Decoder) Skip(s Summary) error {
	if err := d.sentLog.acknowledge(&d.state, d.acked, s.acked); err != nil {
		return err
	}
	d.acked = s.acked
	d.spare = s.spare
	d.items = s.items

	for i := range s.segments {
		if err := d.skipSegment(&s.segments[i]); err != nil {
			return err
		}
	}
	return nil
}

// skipSegment makes the same calls to the Sealer as the decoding of a segment.
func (d *Decoder) skipSegment(s *sealedSegment) error {
	if s.fresh {
		d.enterContext(s.cid, &context{key: s.key})
	}

	g := Group{Kind: s.kind, Flags: s.flags, Opened: s.isOpened, Secrets: s.secrets}
	if _, err := d.seal(&g, &Member{context: d.context(s.cid)}, s.Opened); err != nil {
		return err
	}
	if notifiesSealer(&g, s.Payload) {
		d.sealer.Passed(&s.key, s.flags, s.Payload)
	}
	return nil
}
