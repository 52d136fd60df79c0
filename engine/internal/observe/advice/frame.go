package advice

import (
	"sheaf/internal/core/split/hold"
	"sheaf/internal/core/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// A Frame sums up what split mode and decryption would make of the packets in one frame.
type Frame struct {
	Size     int
	IsReport bool // IsReport is set if the frame has no packets.

	// kind is the most pressing kind of its messages. It is 0 if split mode would send none of it.
	kind stream.Kind
	// parsed is set if it has a packet that is not carried verbatim.
	parsed bool
	// hostTCP is set if a TCP packet is a host's own, and not a segment of split mode.
	hostTCP bool
	// encrypted counts the bytes of the TLS application data that was not decrypted, and records its records.
	encrypted, records int
	// encryptedFlow is the last flow with such data, and decryptedFlow the last whose data was decrypted.
	encryptedFlow, decryptedFlow parsers.FlowKey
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
			f.kind = max(f.kind, r.policy.Kind(s, payload[:s.Len]))
		}
		payload = payload[s.Len:]
	}
}

// These are the first bytes and the length of MQTT's pings (MQTT 5.0 sections 3.12 and 3.13).
const (
	pingReq  = 0xc0
	pingResp = 0xd0
	pingLen  = 2
)
