package advice

import (
	"encoding/binary"

	"sheaf/engine/split/hold"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// A Frame sums up what split mode and decryption would make of the packets in one frame.
type Frame struct {
	Size     int
	IsReport bool // IsReport is set if the frame has no packets.

	// kind is the most pressing kind of its messages. It is 0 if split mode would send none of it.
	kind stream.Kind
	// hasReply is set if it has an unencrypted reply, such as a PUBACK.
	hasReply bool
	// parsed is set if it has a packet that is not carried verbatim.
	parsed bool
	// hostTCP is set if a TCP packet is a host's own, and not a segment of split mode.
	hostTCP bool
	// client stands for one of the connections with an MQTT PUBLISH of QoS 1, or is 0.
	client uint32
	// hasOthers is set if the frame has anything but MQTT PUBLISH packets of QoS 0 and 1.
	hasOthers bool
	// encrypted counts the bytes of the TLS application data that was not decrypted, and records its records.
	encrypted, records int
	// encryptedFlow is the last flow with such data, and decryptedFlow the last whose data was decrypted.
	encryptedFlow, decryptedFlow parsers.FlowKey

	compressed compressedBodies
}

// Rules classify packets. They are immutable, and shared by all peers.
type Rules struct {
	policy    *hold.Policy
	mqtt, tls parsers.ProtocolID
}

// NewRules returns the rules for the protocols of a registry.
func NewRules(registry *parsers.Registry) *Rules {
	r := &Rules{policy: hold.NewPolicy(hold.Settings{}, registry)}
	r.mqtt, _ = registry.Lookup("mqtt")
	r.tls, _ = registry.Lookup("tls")
	return r
}

// applicationData is the content type of a TLS record with data (RFC 8446 section 5.1).
const applicationData = 23

// Add adds a packet of the messages lane to f. The spans describe the payload.
func (r *Rules) Add(f *Frame, seg *parsers.Segment, payload []byte, spans []parsers.Span, decrypted bool) {
	f.parsed = true
	if seg.Key.Proto != ip.TCP {
		f.kind = stream.Request // It stays in packet mode.
		f.hasOthers = true
		return
	}
	isSegment := stream.IsSegment(seg.Packet)
	if isSegment && stream.RidesAlong(seg.Packet) {
		return
	}
	f.hostTCP = f.hostTCP || !isSegment
	if seg.Flags&(parsers.FlagFIN|parsers.FlagRST) != 0 || (isSegment && len(payload) == 0) {
		f.kind = max(f.kind, stream.Reply)
	}
	if decrypted {
		f.decryptedFlow = seg.Key
	}
	for i := range spans {
		s := &spans[i]
		f.compressed.add(&seg.Key, s, payload[:s.Len])
		if s.Protocol != r.mqtt || decrypted {
			f.hasOthers = true
		} else if s.At == 0 && s.Len > 0 {
			f.addMQTT(&seg.Key, payload[0])
		}

		switch {
		case s.Encrypted && s.Protocol == r.tls && s.Name == applicationData:
			f.encrypted += s.Len
			f.encryptedFlow = seg.Key
			if s.At == 0 {
				f.records++
			}
			fallthrough
		case decrypted: // Split mode does not look into TLS.
			f.kind = max(f.kind, stream.Reply)
		case s.Protocol == r.mqtt && !isSegment && s.Len == pingLen &&
			(payload[0] == pingReq || payload[0] == pingResp):
		case f.kind != stream.Request:
			kind := r.policy.Kind(s, payload[:s.Len])
			f.kind = max(f.kind, kind)
			f.hasReply = f.hasReply || kind == stream.Reply
		}
		payload = payload[s.Len:]
	}
}

// addMQTT records an MQTT packet with the given first byte.
func (f *Frame) addMQTT(flow *parsers.FlowKey, first byte) {
	switch first & maskTypeAndQoS {
	case publishQoS0:
	case publishQoS1:
		f.client = max(f.client, clientOf(flow))
	default:
		f.hasOthers = true
	}
}

// clientOf combines a flow's source port with the end of its source address, in either IP version.
func clientOf(k *parsers.FlowKey) uint32 {
	return uint32(k.SrcPort)<<16 | uint32(binary.BigEndian.Uint16(k.Src[2:])^binary.BigEndian.Uint16(k.Src[14:]))
}

// These select a PUBLISH of QoS 0 or 1 by its first byte (MQTT 5.0 section 3.3.1).
const (
	maskTypeAndQoS = 0xf6
	publishQoS0    = 0x30
	publishQoS1    = 0x32
)

// These are the first bytes and the length of MQTT's pings (MQTT 5.0 sections 3.12 and 3.13).
const (
	pingReq  = 0xc0
	pingResp = 0xd0
	pingLen  = 2
)
