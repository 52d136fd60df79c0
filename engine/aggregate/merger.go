package aggregate

import (
	"cmp"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/internal/schedule"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A Merger is the writing end of one direction of a lane. Add takes packets in;
// when Deadline has passed, Flush writes them as a frame:
//
//	Add:   packet -> Segment -> fields and spans -> a group of the frame to be
//	Flush: groups -> control field, literals -> frame
//
// It keeps no packet longer than until the next Flush. It is not safe for
// concurrent use, also not together with the Expander of its lane.
type Merger struct {
	cfg       Config
	encoder   *codec.Encoder
	decoder   parsers.Decoder
	literals  compressor
	flows     flows
	pending   pending
	scheduler *schedule.Scheduler
	asked     bool // asked is the result of Asks.
	stats     Stats
	account   account
	domains   codec.Domain // the last that newDomain gave out

	seg     parsers.Segment
	spans   []parsers.Span
	plain   []byte       // scratch: a payload without its masks
	opened  []byte       // scratch: what is in the records of a payload
	pieces  []seal.Piece // of opened
	ticket  [2]int       // where one is in the payload at hand, and ends; 0 for none
	tls     parsers.ProtocolID
	reuse   []codec.CID
	control []byte
	bodies  []byte // the literals of the frame, not compressed
}

func (m *Merger) init(cfg Config, enc *codec.Encoder) {
	m.cfg = cfg
	m.encoder = enc
	m.literals = compressor{level: cfg.Compression, pool: cmp.Or(cfg.Pool, new(Pool)), residue: cfg.Limits.History != 0 && !cfg.private()}
	if cfg.Registry != nil {
		m.tls, _ = cfg.Registry.Lookup("tls")
	}
	m.flows = flows{
		byKey: make(map[parsers.FlowKey]*flow), frame: 1,
		limit: int(cfg.Limits.Flows), maxIdle: cfg.MaxIdle,
	}
	m.pending.init()
	m.scheduler = newScheduler(&cfg)
	m.account = account{stats: &m.stats, byEvent: cfg.Similarity&ByEvent != 0}
}

// Add takes an IP packet, borrowed for the call. Time is whatever clock the
// caller uses throughout; it must not run backwards. Once Deadline says
// FlushFull the frame takes no more: an Add before the Flush panics.
//
// The error is ErrLength, bare: the packet is not carried, counts as Refused in
// Stats, and all else goes on. Whatever has the length of a packet is carried.
func (m *Merger) Add(now time.Duration, packet []byte) error {
	if m.scheduler.Full() {
		panic("aggregate: Add to a full frame")
	}
	if len(packet) == 0 || len(packet) > wire.MaxPacket {
		m.stats.Refused++
		return ErrLength
	}
	m.stats.Packets++
	m.stats.BytesIn += uint64(len(packet))
	p := &m.pending
	if f := m.admit(now, packet); f != nil {
		f.crc = p.digest.Add(f.crc, packet)
	} else {
		m.verbatim(now, packet)
		p.digest.AddVerbatim(packet)
	}
	p.beside += packetOverhead
	p.bytes += len(packet)
	m.scheduler.Grew(m.Content(), m.fills())
	return nil
}

// Protocol returns the protocol that was recognised in a flow, Opaque where none was,
// or where the flow is not remembered.
func (m *Merger) Protocol(key *parsers.FlowKey) parsers.ProtocolID {
	if f := m.flows.byKey[*key]; f != nil {
		return f.stream.Protocol()
	}
	return parsers.Opaque
}

// admit puts the packet into a group, an old one or a new one. It returns whose
// it is, nil for packets that can only be carried as they are.
func (m *Merger) admit(now time.Duration, packet []byte) *flow {
	seg := &m.seg
	if m.decoder.Decode(packet, seg) != nil {
		return nil
	}
	k, ok := m.encoder.Dissect(seg)
	if !ok {
		return nil
	}
	f := m.flows.get(now, &seg.Key)
	flags := uint8(0)
	if k.TCP() {
		flags = seg.Flags
	}
	mb := m.encoder.Member(&f.Flow, seg, flags)
	if mb == nil {
		m.flows.abandon(f)
		return nil
	}
	if !f.met {
		f.met, f.records = true, m.records(f)
	}
	p := &m.pending
	p.beside += len(packet) - len(seg.Payload())
	if _, announced := f.CID(); !announced && f.group == 0 {
		p.fresh++
	}
	payload, opened := m.scan(f)
	s := shape{kind: k, flags: flags, opened: opened, domain: m.domain(f, flags)}
	if opened {
		mb.Sealed = len(seg.Payload())
	}
	if f.records != nil {
		s.secrets = f.records.conn.Secrets()
		p.beside += len(s.secrets)
		m.ended(f)
	}
	f.group = m.group(f, s, m.unmask(payload))
	g := &p.list[f.group.index()]
	p.work += codec.MostWork(len(packet)-len(seg.Payload())+len(s.secrets), m.spans, len(g.Members) == 0)
	g.Members = append(g.Members, *mb)
	m.schedule(now, f)
	return f
}

// verbatim makes the packet a group of its own.
func (m *Merger) verbatim(now time.Duration, packet []byte) {
	m.stats.Verbatim++
	p := &m.pending
	start := len(p.store)
	p.store = append(p.store, packet...)
	p.work += codec.MostWork(0, nil, true)
	g := p.room(codec.Verbatim, 0)
	g.Domain = m.newDomain()
	g.Spans = append(g.Spans, codec.Span{
		Body:   p.store[start:len(p.store):len(p.store)],
		Advice: codec.Advice{Key: verbatimKey ^ uint64(len(packet))},
	})
	p.groups = append(p.groups, pendingGroup{})
	p.barrier = groupNumber(len(p.list)) // whose flow it is nobody knows, so its place is among all
	m.scheduler.AddUnparsed(now)
}

// verbatimKey is what packets that are carried as they are have in common: those of one
// length are compared with one another.
const verbatimKey = 0x76657262

// Pending returns how many packets wait.
func (m *Merger) Pending() int { return m.scheduler.Packets() }

// Deadline returns when the next Flush is due, and for what reason. It reports
// false while nothing waits.
func (m *Merger) Deadline() (at time.Duration, why Reason, ok bool) {
	at, reason, ok := m.scheduler.Deadline()
	return at, Reason(reason), ok
}

// Batching reports whether the pending packets are being held for further bursts of messages,
// which happens only with a Window above 25 ms.
func (m *Merger) Batching() bool { return m.scheduler.Batching() }

// OnlyResponses reports whether all pending packets are acknowledgements or ping responses
// whose frame will need no acknowledgement of its own.
func (m *Merger) OnlyResponses() bool { return !m.scheduler.NeedsAck() }

// Flush appends a frame with all that waits to dst, and returns dst as it was
// where nothing does. The frame can be expanded once, in its order, by the
// Expander at the other end.
func (m *Merger) Flush(dst []byte, now time.Duration, why Reason) []byte {
	if m.scheduler.Packets() == 0 {
		return dst
	}
	m.stats.Flushes[why]++
	return m.appendFrame(dst, now)
}

// Took reports how long the last Flush took. If the body model takes too much CPU time, the
// Merger uses the fast path for a while. A caller without a real clock need not call it.
func (m *Merger) Took(d time.Duration) { m.encoder.Took(d) }

// Report appends a frame that may hold no packet to dst: it tells the peer which
// of its frames were rebuilt, so that it can see that the lane makes progress
// where nothing goes back by itself.
func (m *Merger) Report(dst []byte, now time.Duration) []byte {
	return m.appendFrame(dst, now)
}

// Asks reports whether the frame last written has to be acknowledged soon. One that holds
// only acknowledgements and answers to pings need not: if it is lost, the hosts repeat what
// it answers.
func (m *Merger) Asks() bool { return m.asked }

// Unreported returns how many frames of the peer were rebuilt that no frame has
// told the peer of.
func (m *Merger) Unreported() uint64 { return m.encoder.Unreported() }

func (m *Merger) appendFrame(dst []byte, now time.Duration) []byte {
	p := &m.pending
	start := len(dst)
	m.reuse = m.flows.reuse(m.reuse[:0], p.fresh, m.encoder.Contexts(), now)
	r := m.encoder.Encode(codec.Frame{Now: now, Groups: p.list, Reuse: m.reuse}, m.control[:0], m.bodies[:0])
	for i := range p.list {
		clear(p.list[i].Secrets) // told once
	}
	m.control, m.bodies = r.Control, r.Literals
	literals, coding := m.literals.compress(r.Literals, p.list)
	dst = wire.AppendFrame(dst, wire.Frame{Digest: p.digest, Control: r.Control, Literals: literals, Coding: coding})
	size := len(dst) - start
	dst = wire.Pad(dst, start, m.cfg.Pad)

	if m.cfg.TLS != nil {
		m.cfg.TLS.Written(m.encoder.Written())
	}

	s := &m.stats
	s.Frames++
	s.BytesFrames += uint64(len(dst) - start)
	s.Out[PartPadding] += float64(len(dst) - start - size)
	s.Contexts += uint64(p.fresh)
	for _, c := range m.reuse {
		if c != (codec.CID{}) {
			s.Evicted++
		}
	}
	waited, longest := m.scheduler.Waits(now)
	s.Waited += waited
	s.Longest = max(s.Longest, longest)
	m.account.frame(p.list, r.Head, size-len(r.Control), len(literals))
	m.asked = m.scheduler.NeedsAck()
	m.scheduler.Flushed(now, m.Content(), size)
	m.flows.frame++
	p.reset()
	return dst
}

// learn takes in what a frame of the peer changed that has just been decoded.
func (m *Merger) learn(d *codec.Decoder) {
	owing := m.encoder.Owing()
	for n := range m.encoder.Learned(d) {
		if f := m.flows.byKey[n.Key.Reverse()]; f != nil {
			m.encoder.Pair(&f.Flow, n)
		} else {
			m.encoder.Unpaired(n)
		}
	}
	m.scheduler.Received(m.encoder.Owing() - owing)
}

// Stats returns what was counted so far. It is a view: valid until the next
// call of any method.
func (m *Merger) Stats() *Stats { return &m.stats }
