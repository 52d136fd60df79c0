package replay

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/parsers"
)

// MaxEvents is how many topics a ProtocolReport lists.
const MaxEvents = 1000

// maxEventText is how many bytes of a topic a Report shows.
const maxEventText = 1024

// A ProtocolReport counts the messages of one protocol.
type ProtocolReport struct {
	MessageCounts
	// Encrypted is set if the protocol hides its messages, so that only headers and acknowledgements
	// could be compressed.
	Encrypted bool `json:"encrypted,omitempty"`

	// Names is keyed by the type of message.
	Names map[string]*MessageCounts `json:"names"`
	// Events has the topics with the most bytes. The key "" stands for messages without a topic.
	Events map[string]*MessageCounts `json:"events"`
	// Other sums the remaining topics.
	Other OtherEvents `json:"other"`
}

// OtherEvents sums the topics of a protocol that are not listed. Beyond a few thousand, the topics with
// the fewest bytes are no longer counted separately. Their messages are included here, but Events does
// not count those topics.
type OtherEvents struct {
	Events int `json:"events"`
	MessageCounts
}

// MessageCounts counts messages. The bytes of a packet are divided among its messages, and those of a
// frame among its packets. The overhead of a direction is divided among its frames by the link packets
// that they need, and each frame's part among its topics, as in a gateway's status.
type MessageCounts struct {
	Messages     uint64  `json:"messages"`
	MessagesUp   uint64  `json:"messages_up"`
	MessagesDown uint64  `json:"messages_down"`
	BytesIn      uint64  `json:"bytes_in"`
	BytesFrames  float64 `json:"bytes_frames"`
	BytesWire    float64 `json:"bytes_wire"`
}

func (c *MessageCounts) add(r *Row) {
	c.Messages += r.Messages
	if r.Direction == Up {
		c.MessagesUp += r.Messages
	} else {
		c.MessagesDown += r.Messages
	}
	c.BytesIn += r.BytesIn
	c.BytesFrames = round(c.BytesFrames+r.BytesFrames, 2)
	c.BytesWire = round(c.BytesWire+r.BytesWire, 2)
}

// A Row counts the messages of one direction, type and topic.
type Row struct {
	Direction   Direction
	Protocol    string
	Name        string // Name is the type of message. It is empty for an unknown protocol.
	Event       string // Event is the topic, which may contain any bytes.
	Rest        bool   // Rest marks the sum of the topics that were not counted separately.
	Messages    uint64
	BytesIn     uint64
	BytesFrames float64
	BytesWire   float64
	opaque      bool
	encrypted   bool
	content     bool // content is set if this type carries content, even without a topic.
}

// rows returns what both encoders have counted, with the most bytes first.
func (r *Replay) rows() []Row {
	var rows []Row
	reg := r.registry()
	for d := range r.ways {
		stats := r.Stats(Direction(d))
		content := float64(stats.BytesFrames) - stats.Out[aggregate.PartFrames] - stats.Out[aggregate.PartPadding]
		perPacket := (float64(r.Way(Direction(d)).BytesWire) - content) / max(stats.LinkPackets, 1)
		for key, s := range stats.Messages {
			rows = append(rows, Row{
				Direction: Direction(d), Protocol: reg.Name(key.Protocol),
				Name: reg.MessageName(key.Protocol, key.Name), Event: key.Event, Rest: key.Rest,
				Messages: s.Messages, BytesIn: s.BytesIn,
				BytesFrames: s.BytesOut, BytesWire: s.BytesOut + s.LinkPackets*perPacket,
				opaque: key.Protocol == parsers.Opaque, encrypted: reg.Encrypted(key.Protocol),
				content: slices.Contains(reg.Protocol(key.Protocol).Content, key.Name),
			})
		}
	}
	sortRows(rows)
	return rows
}

// sortRows puts the rows with the most bytes first, and breaks ties deterministically.
func sortRows(rows []Row) {
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(
			cmp.Compare(b.BytesIn, a.BytesIn), cmp.Compare(b.Messages, a.Messages),
			cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Event, b.Event),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Direction, b.Direction))
	})
}

// Add adds the counters of another row.
func (r *Row) Add(o *Row) {
	r.Messages += o.Messages
	r.BytesIn += o.BytesIn
	r.BytesFrames += o.BytesFrames
	r.BytesWire += o.BytesWire
}

// SumRows calls change on a copy of each row, and then sums the rows that have the same direction,
// protocol, name and topic. Those with the most bytes come first.
func SumRows(rows []Row, change func(*Row)) []Row {
	type kind struct {
		direction             Direction
		protocol, name, event string
	}
	at := make(map[kind]int)
	var out []Row
	for _, r := range rows {
		change(&r)
		k := kind{r.Direction, r.Protocol, r.Name, r.Event}
		if i, ok := at[k]; ok {
			out[i].Add(&r)
			continue
		}
		at[k] = len(out)
		out = append(out, r)
	}
	sortRows(out)
	return out
}

// protocols sums the rows by protocol. The rows must be sorted, with the most bytes first.
func protocols(rows []Row) map[string]*ProtocolReport {
	out := make(map[string]*ProtocolReport)
	others := make(map[[2]string]bool)
	for i := range rows {
		r := &rows[i]
		p := out[r.Protocol]
		if p == nil {
			p = &ProtocolReport{
				Encrypted: r.encrypted,
				Names:     make(map[string]*MessageCounts),
				Events:    make(map[string]*MessageCounts),
			}
			out[r.Protocol] = p
		}
		p.add(r)
		if p.Names[r.Name] == nil {
			p.Names[r.Name] = &MessageCounts{}
		}
		p.Names[r.Name].add(r)
		event := EventText(r.Event)
		e := p.Events[event]
		switch {
		case r.Rest:
			e = &p.Other.MessageCounts
		case e != nil:
		case len(p.Events) < MaxEvents:
			e = &MessageCounts{}
			p.Events[event] = e
		default:
			if at := [...]string{r.Protocol, event}; !others[at] {
				others[at] = true
				p.Other.Events++
			}
			e = &p.Other.MessageCounts
		}
		e.add(r)
	}
	return out
}

// EventText returns a topic as text of bounded length. It writes bytes that are not UTF-8 as \xNN.
func EventText(event string) string {
	cut := len(event) > maxEventText
	if cut {
		event = event[:maxEventText]
		for i := 1; i < utf8.UTFMax; i++ { // The cut must not divide a character.
			if tail := len(event) - i; utf8.RuneStart(event[tail]) {
				if !utf8.FullRuneInString(event[tail:]) {
					event = event[:tail]
				}
				break
			}
		}
	}
	if !utf8.ValidString(event) {
		var b strings.Builder
		for len(event) > 0 {
			c, n := utf8.DecodeRuneInString(event)
			if c == utf8.RuneError && n == 1 {
				fmt.Fprintf(&b, `\x%02x`, event[0])
			} else {
				b.WriteString(event[:n])
			}
			event = event[n:]
		}
		event = b.String()
	}
	if cut {
		event += "…"
	}
	return event
}
