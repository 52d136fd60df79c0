package replay

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/pcap"
)

// A Report holds the results of a replay. `sheaf replay --json` prints it.
type Report struct {
	File  string `json:"file"`
	Error string `json:"error,omitempty"` // Error says why the capture was not replayed to its end.
	// Damage says where the file is damaged. All before that was replayed.
	Damage     string  `json:"damage,omitempty"`
	Fault      string  `json:"fault,omitempty"`      // Fault says why the lane failed.
	Difference string  `json:"difference,omitempty"` // Difference describes the first packet that changed.
	Seconds    float64 `json:"seconds"`              // Seconds is the duration of the capture.
	// Counts sums both directions. Its Packets counts all records of the capture, including the Skipped
	// ones, which hold no packet to replay.
	Counts
	Skipped      uint64                     `json:"skipped"`
	SkipReasons  map[string]uint64          `json:"skip_reasons"`
	Directions   Directions                 `json:"directions"`
	Protocols    map[string]*ProtocolReport `json:"protocols"`
	FlushReasons map[string]uint64          `json:"flush_reasons"`
	// Similarity counts spans by how their prediction was found.
	Similarity map[string]uint64 `json:"similarity"`
	Where      map[string]Share  `json:"where"`
	Guests     []GuestReport     `json:"guests,omitempty"`  // Guests has the most bytes first.
	Secrets    *SecretsReport    `json:"secrets,omitempty"` // Secrets describes the TLS session keys, if any.
	// Contexts counts the flows that a frame has introduced to the decoder.
	Contexts uint64          `json:"contexts"`
	Verbatim uint64          `json:"verbatim"` // Verbatim counts the packets with uncompressed headers.
	EncodeNs float64         `json:"encode_ns_per_packet"`
	DecodeNs float64         `json:"decode_ns_per_packet"`
	Compare  []Rival         `json:"compare,omitempty"`
	Bill     *Bill           `json:"bill,omitempty"` // Bill is set by Price.
	Survey   *Survey         `json:"survey,omitempty"`
	Live     *pcap.LiveStats `json:"live,omitempty"` // The caller sets Live for a live capture.
	// Resent estimates the retransmissions that the gateways' delay would cause. BytesWire includes
	// them.
	Resent uint64 `json:"resent"`
	// Copies counts the Skipped packets that had appeared on another interface.
	Copies uint64 `json:"copies"`
	// Twice counts the replayed packets that may be such copies, in a capture that does not name
	// interfaces.
	Twice uint64 `json:"twice"`
	// Truncated counts the Skipped packets that were only partly captured.
	Truncated uint64 `json:"truncated"`

	// Split predicts split mode for each setting of Config.Split. It is empty if split mode would cover no
	// connection, or if SplitOmitted says that the capture exceeded a limit of the SplitConfig.
	Split        []SplitReport `json:"split,omitempty"`
	SplitOmitted bool          `json:"split_omitted,omitempty"`
	// AssumesLogin is set if Split rests on a made-up login, for a connection that began before the capture.
	AssumesLogin bool `json:"-"`
	// AssumesWaiting is set if Split takes a client to wait for each acknowledgement, because its timing suggests that.
	AssumesWaiting bool `json:"-"`
	// Terminated predicts the bytes on the link in split mode if the site terminates TLS,
	// from the sizes and times of the records. It ranges from typical bodies to ones that do not compress.
	// It is zero without SplitConfig.TerminateTLS, and if the capture has no TLS data.
	Terminated Range `json:"-"`
	// Unsplit is the busiest TCP port that split mode would leave to packet mode, or zero.
	Unsplit OddPort `json:"-"`
	// UnsplitPorts lists such ports if their traffic shows a known protocol, with the most bytes first.
	UnsplitPorts []UnsplitPort `json:"-"`

	// Period is the result of Config.Period, or 0.
	Period time.Duration `json:"-"`

	// Offloaded counts the TCP segments with an IP length of 0, which were replayed with their captured length.
	Offloaded uint64 `json:"offloaded,omitempty"`

	// Synthesised is set by the caller if the packets were made from a message log.
	Synthesised *Synthesised `json:"synthesised,omitempty"`
	// LogNotes say what was assumed about that log, and what makes it unreliable.
	LogNotes []string `json:"log_notes,omitempty"`

	Rows      []Row     `json:"-"` // Rows has the details of Protocols, with the most bytes first.
	OddPorts  []OddPort `json:"-"` // OddPorts has the most bytes first.
	Known     []string  `json:"-"` // Known lists the protocols that have a parser.
	NoBroker  bool      `json:"-"` // NoBroker is set if Config.Broker does not appear in the capture.
	Opaque    uint64    `json:"-"` // Opaque is the size of the traffic of unknown protocols.
	WithNames uint64    `json:"-"` // WithNames is the size of the traffic of known protocols.
}

// Synthesised describes the message log behind a replay.
type Synthesised struct {
	Messages uint64 `json:"messages"`
	Clients  uint64 `json:"clients"`
	// Retained counts the retained messages that were left out. Messages excludes them.
	Retained uint64 `json:"retained,omitempty"`
	// LacksTopics is set if no topics show that the records of the log are messages.
	LacksTopics bool `json:"lacks_topics,omitempty"`
}

// Exact reports whether every packet came out as it went in. If an Error ended the replay early, it
// covers only the packets that came out.
func (r *Report) Exact() bool {
	replayed := r.Directions.Up.Packets + r.Directions.Down.Packets
	complete := r.Identical == replayed || r.Error != ""
	return r.Fault == "" && r.Mismatched == 0 && complete
}

// Directions holds the reports for the two directions of the lane.
type Directions struct {
	Up   DirectionReport `json:"up"`
	Down DirectionReport `json:"down"`
}

// A DirectionReport describes the traffic of one direction.
type DirectionReport struct {
	Counts
	Messages uint64 `json:"messages"` // Messages counts those of known protocols.
	// EventMessages counts the Messages whose type has a topic or carries content. That excludes
	// acknowledgements and pings.
	EventMessages uint64            `json:"event_messages"`
	FlushReasons  map[string]uint64 `json:"flush_reasons"`
	Where         map[string]Share  `json:"where"`
	TLS           TLSReport         `json:"tls"`
}

// A Share is a part of the traffic.
type Share struct {
	BytesIn   uint64  `json:"bytes_in"`   // BytesIn is its size in IP packets.
	BytesWire float64 `json:"bytes_wire"` // BytesWire is its size in frames, or the overhead for PartCarrier.
}

// PartCarrier is the key in Report.Where for the transport's overhead.
const PartCarrier = "carrier"

// Parts returns the keys of Report.Where in the order in which they are shown.
func Parts() []string {
	parts := []string{
		aggregate.PartHeaders.String(), aggregate.PartAcks.String(), aggregate.PartTopics.String(),
		aggregate.PartBodies.String(), aggregate.PartVerbatim.String(), aggregate.PartFrames.String(),
		aggregate.PartPadding.String(),
	}
	return append(parts, PartCarrier)
}

// An OddPort is a server's port with traffic of an unknown protocol.
type OddPort struct {
	Proto uint8 // Proto is the IP protocol number.
	Port  uint16
	Bytes uint64 // Bytes is the size of the unrecognised conversations' IP packets.
}

// An UnsplitPort is a server's port with traffic of a known protocol, which is not bound to that port.
type UnsplitPort struct {
	OddPort
	Protocol string
}

// NewReport returns an empty Report for a capture.
func NewReport(file string) *Report {
	direction := func() DirectionReport {
		return DirectionReport{FlushReasons: make(map[string]uint64), Where: make(map[string]Share)}
	}
	return &Report{
		File:         file,
		SkipReasons:  make(map[string]uint64),
		Directions:   Directions{Up: direction(), Down: direction()},
		Protocols:    make(map[string]*ProtocolReport),
		FlushReasons: make(map[string]uint64),
		Similarity:   make(map[string]uint64),
		Where:        make(map[string]Share),
	}
}

// Report returns the results of the replay. err is the error that Run returned.
func (r *Replay) Report(file string, err error) *Report {
	p := NewReport(file)
	p.Counts = r.Total()
	p.EncodeNs = perPacket(r.Encode, p.Packets)
	p.DecodeNs = perPacket(r.Decode, p.Packets)
	p.Difference = r.Worst
	p.Seconds = round(r.length().Seconds(), 6)
	if r.cfg.Period != nil {
		p.Period = r.period
	}
	p.NoBroker = r.cfg.Broker.Addr.IsValid() && !r.sides.met
	p.OddPorts = r.sides.oddPorts()
	p.Guests = r.sides.guests.report()
	p.Known = r.registry().Names()[1:] // The first name is that of opaque data.
	for reason, n := range r.skips {
		p.Skipped += n
		p.SkipReasons[reason] = n
	}
	p.Truncated = r.skips[pcap.SkipTruncated.String()]
	p.Copies = r.skips[copied]
	p.Offloaded = r.offloaded
	p.Resent = r.resent.charged
	p.Twice = r.copies.twice
	p.Packets += p.Skipped
	p.blame(err)
	for d, out := range []*DirectionReport{&p.Directions.Up, &p.Directions.Down} {
		r.direction(Direction(d), p, out)
	}
	if r.cfg.Compare {
		p.Compare = r.compared()
	}
	if r.split != nil {
		r.split.report(p)
	}
	p.Rows = r.rows()
	p.Protocols = protocols(p.Rows)
	p.countMessages()
	if r.survey != nil {
		r.survey.report(r, p)
	}
	return p
}

// countMessages counts the messages of each direction.
func (p *Report) countMessages() {
	type kind struct{ protocol, name string }
	about := make(map[kind]bool) // about has the types that have topics or content.
	for i := range p.Rows {
		if row := &p.Rows[i]; row.Event != "" || row.Rest || row.content {
			about[kind{row.Protocol, row.Name}] = true
		}
	}
	for i := range p.Rows {
		row := &p.Rows[i]
		if row.opaque {
			p.Opaque += row.BytesIn
			continue
		}
		p.WithNames += row.BytesIn
		out := &p.Directions.Up
		if row.Direction == Down {
			out = &p.Directions.Down
		}
		out.Messages += row.Messages
		if about[kind{row.Protocol, row.Name}] {
			out.EventMessages += row.Messages
		}
	}
}

// blame stores err in the report, as a fault of the codec, as damage to the capture, or as another
// error.
func (p *Report) blame(err error) {
	var fault *FaultError
	var damage *pcap.FileError
	if errors.As(err, &fault) {
		p.Fault = fault.Error()
	}
	if errors.As(err, &damage) {
		p.Damage = damage.Error()
	}
	if err != nil && fault == nil && damage == nil {
		p.Error = err.Error()
	}
}

// direction fills in the report for one direction, and adds its counters to the totals in p.
func (r *Replay) direction(d Direction, p *Report, out *DirectionReport) {
	s := r.Stats(d)
	out.Counts = r.Way(d)
	for _, why := range aggregate.Reasons() {
		n := s.Flush(why)
		out.FlushReasons[why.String()] = n
		p.FlushReasons[why.String()] += n
	}
	for part := range aggregate.NumParts {
		out.Where[part.String()] = Share{BytesIn: s.In[part], BytesWire: round(s.Out[part], 1)}
	}
	out.Where[PartCarrier] = Share{BytesWire: float64(out.BytesWire - out.BytesFrames)}
	for part, share := range out.Where {
		sum := p.Where[part]
		sum.BytesIn += share.BytesIn
		sum.BytesWire = round(sum.BytesWire+share.BytesWire, 1)
		p.Where[part] = sum
	}
	for hit := range aggregate.NumHits {
		p.Similarity[hit.String()] += s.Hits[hit]
	}
	p.Similarity["none"] += s.NoHits
	out.TLS = r.tlsReport(d)
	p.Contexts += s.Contexts
	p.Verbatim += s.Verbatim
}

// oddPorts returns the servers' ports whose protocol is known neither by the port number nor by the
// content.
func (s *sides) oddPorts() []OddPort {
	s.settle()
	var out []OddPort
	for at, n := range s.unknown {
		if at.port != 0 && !s.known[at.port] {
			out = append(out, OddPort{Proto: at.proto, Port: at.port, Bytes: n})
		}
	}
	slices.SortFunc(out, func(a, b OddPort) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Proto, b.Proto))
	})
	return out[:min(len(out), maxOddPorts)]
}

const maxOddPorts = 3

// perPacket returns the mean time per packet in nanoseconds.
func perPacket(d time.Duration, packets uint64) float64 {
	return round(float64(d)/float64(max(packets, 1)), 1)
}

// round rounds to a number of decimal places.
func round(v float64, places int) float64 {
	f := math.Pow10(places)
	return math.Round(v*f) / f
}
