//go:build !slim

package dissect

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/parsers/ip"
	"sheaf/parsers/parsertest"
	"sheaf/pcap/pcaptest"
)

// A scanned is one message as a scanner has found it, joined from its spans.
type scanned struct {
	protocol, kind string
	topic, data    []byte
	body           int // body is the offset of its body, or -1 if it has none.
}

// add adds a span, whose bytes are data.
func (m *scanned) add(reg *parsers.Registry, s *parsers.Span, data []byte) {
	if s.Front.Identifies(s.At) {
		m.protocol, m.kind, m.topic = reg.Name(s.Protocol), reg.MessageName(s.Protocol, s.Name), bytes.Clone(s.Event)
	}
	if m.body < 0 && s.Body < s.Len {
		m.body = len(m.data) + s.Body
	}
	m.data = append(m.data, data...)
}

// disagreement decodes the message with its protocol's layer, and says how the result differs.
func (m *scanned) disagreement() (problem string) {
	for _, decode := range protocols[m.protocol].decoders {
		problem = m.compare(decode)
		if problem == "" {
			break
		}
	}
	return problem
}

func (m *scanned) compare(decode decoder) string {
	first, body, layers, err := decodeWhole(decode, m.data)
	if err == nil && protocols[m.protocol].inner != "" && first.carriesInner {
		inner := *m
		inner.protocol, inner.data, inner.body = protocols[m.protocol].inner, first.unmasked, m.body-first.body.from
		return inner.disagreement()
	}
	if m.protocol == "nats" && bytes.HasPrefix(first.Topic, []byte("_INBOX.")) {
		first.Topic = []byte("_INBOX") // The scanner gives all inboxes one topic, because each is used only briefly.
	}
	switch {
	case err != nil:
		return err.Error()
	case layers > 1 && m.protocol != "amqp" && m.protocol != "websocket": // Their messages can have several frames.
		return fmt.Sprintf("the layer finds %d messages", layers)
	case first.Summary != m.kind:
		return "the layer finds the type " + first.Summary
	case len(first.Topic) > 0 && len(first.Topic) <= parsers.MaxKeyEvent && !bytes.Equal(first.Topic, m.topic):
		return fmt.Sprintf("the layer finds the topic %q", first.Topic)
	case body >= 0 && body != m.body:
		return fmt.Sprintf("the layer finds the body at %d instead of %d", body, m.body)
	}
	return ""
}

// decodeWhole decodes all of data. It returns the first layer, the offset of the first body or -1, and the number of
// layers.
func decodeWhole(decode decoder, data []byte) (first message, body, layers int, err error) {
	body = -1
	for at := 0; at < len(data); layers++ {
		m, err := decode(data[at:])
		if err != nil {
			return first, body, layers, err
		}
		if at == 0 {
			first = m
		}
		if body < 0 && m.body.to > m.body.from {
			body = at + m.body.from
		}
		at += m.length
	}
	return first, body, layers, nil
}

// A flow is the scanner's state for one direction of a connection, and its latest message.
type flow struct {
	stream  parsers.Stream
	next    uint32
	message *scanned
}

// scan returns the messages that the scanners find in a capture's first segments. It leaves out the last message of
// each TCP flow and those before a gap, which may be incomplete.
func scan(t *testing.T, file string) (messages []*scanned) {
	const maxPackets = 5000
	reg := builtin.Registry()
	var decoder parsers.Decoder
	var segments, datagrams []parsers.Segment
	for _, p := range pcaptest.LoadFirst(t, file, maxPackets).Packets {
		var seg parsers.Segment
		switch {
		case decoder.Decode(p.Data, &seg) != nil || seg.TransportLen == 0:
		case seg.Key.Proto == ip.UDP:
			datagrams = append(datagrams, seg)
		default:
			segments = append(segments, seg)
		}
	}
	flows := make(map[parsers.FlowKey]*flow)
	for _, seg := range slices.Concat(parsertest.Reassemble(segments), datagrams) {
		f, payload := flows[seg.Key], seg.Payload()
		if f == nil {
			f = new(flow)
			flows[seg.Key] = f
		}
		if seg.Seq != f.next && seg.Key.Proto == ip.TCP {
			f.message = nil
		}
		f.next = seg.Seq + uint32(len(payload))
		for _, s := range f.stream.Scan(reg, &seg, nil) {
			if s.At == 0 && f.message != nil && f.message.protocol != "" {
				messages = append(messages, f.message)
			}
			if s.Protocol == parsers.Opaque {
				f.message = nil
			} else if s.At == 0 {
				f.message = &scanned{body: -1}
			}
			if f.message != nil {
				f.message.add(reg, &s, payload[:s.Len])
			}
			payload = payload[s.Len:]
		}
	}
	return messages
}

// wantAgreement checks the messages of some captures, and returns how many each protocol has.
func wantAgreement(t *testing.T, files []string) map[string]int {
	counts := make(map[string]int)
	for _, file := range files {
		for _, m := range scan(t, file) {
			counts[m.protocol]++
			if problem := m.disagreement(); problem != "" {
				t.Errorf("%s: the scanner and the layer disagree on %s %s %q: %s: %.80q", filepath.Base(file), m.protocol, m.kind, m.topic, problem, m.data)
				break
			}
		}
	}
	t.Log(counts)
	return counts
}

// TestLayersAgreeWithScanners checks that a protocol's layer finds the length, type, topic and body that its scanner
// finds. The repository has no captures of some protocols, so it also checks the samples and the outside captures.
func TestLayersAgreeWithScanners(t *testing.T) {
	wantProtocols := func(t *testing.T, counts map[string]int, names ...string) {
		for _, name := range names {
			if counts[name] == 0 {
				t.Errorf("no message of %s was compared", name)
			}
		}
	}
	t.Run("recorded", func(t *testing.T) {
		files := append(pcaptest.Recorded(t), filepath.Join(pcaptest.Own(t), "telemetry-40-ws.pcap.gz"))
		wantProtocols(t, wantAgreement(t, files), "mqtt", "amqp", "nats", "redis", "tls", "mqtt-ws")
	})
	t.Run("outside", func(t *testing.T) {
		wantProtocols(t, wantAgreement(t, parsertest.Captures(t)), "amqp10", "stomp", "coap", "zmtp", "kafka", "websocket")
	})
	t.Run("samples", func(t *testing.T) {
		reg := builtin.Registry()
		for _, sample := range samples {
			id, _ := reg.Lookup(sample.protocol)
			data := []byte(sample.data)
			for _, s := range reg.Protocol(id).New(id).Scan(nil, data) {
				m := scanned{protocol: sample.protocol, body: -1}
				m.add(reg, &s, data[:s.Len])
				if problem := m.disagreement(); problem != "" || m.protocol != sample.protocol {
					t.Errorf("%s: the scanner finds %s %s: %s", sample.protocol, m.protocol, m.kind, problem)
				}
				data = data[s.Len:]
			}
		}
	})
}
