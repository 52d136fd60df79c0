package codec

import (
	"bytes"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
)

const ms = time.Millisecond

// A tester is a testing.T, a testing.F or a rapid.T.
type tester interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// An exchange connects two gateways. Packets wait at a gateway until flush encodes them into a frame. The frame
// arrives immediately or, if late is set, when deliver is called, so that frames can cross. The exchange checks
// that the packets are unchanged and that encoder and decoder have the same state.
type exchange struct {
	t        tester
	gateways [2]*gateway
	registry *parsers.Registry
	now      time.Duration // the time of the next frames
	late     bool
	inFlight [2][]*frame // undelivered frames by direction; 0 is from gateway 0 to gateway 1
	last     [2]*frame   // the most recently written frame
	count    [2]int      // frames delivered
	bytes    [2]int      // total size of the written control fields and literals
}

// A frame holds an Encoder's output together with its input.
type frame struct {
	Result
	groups  []Group // as Encode left them
	packets [][]byte
	digest  wire.Digest
}

// size returns the length of the control field and the literals.
func (f *frame) size() int { return len(f.Control) + len(f.Literals) }

// newExchange returns two gateways with empty state. Zero limits mean the defaults, and zero similarity means
// ByAll.
func newExchange(t tester, cfg Config) *exchange {
	if cfg.Limits == (wire.Limits{}) {
		cfg.Limits = wire.DefaultLimits
	}
	if cfg.Similarity == 0 {
		cfg.Similarity = ByAll
	}
	x := &exchange{t: t, registry: builtin.Registry()}
	for i := range x.gateways {
		g := &gateway{limits: cfg.Limits, flows: map[parsers.FlowKey]*testFlow{}}
		g.seal, _ = cfg.Sealer.(*fakeSealer)
		g.enc, g.dec = New(cfg)
		g.clear()
		x.gateways[i] = g
	}
	return x
}

// encoder and decoder return the two ends of a direction.
func (x *exchange) encoder(d int) *Encoder { return x.gateways[d].enc }
func (x *exchange) decoder(d int) *Decoder { return x.gateways[1-d].dec }

// add queues a packet at gateway d. If the current frame is full, it is flushed first.
func (x *exchange) add(d int, packet []byte) { x.addSpans(d, packet, nil) }

// addSpans is like add, but takes the payload's spans instead of running the protocol parsers, unless spans is
// nil. The spans describe the payload after any WebSocket mask is removed.
func (x *exchange) addSpans(d int, packet []byte, spans []parsers.Span) {
	x.t.Helper()
	g := x.gateways[d]
	if l := &g.limits; len(g.packets) >= int(l.Packets) || g.inFrame >= int(l.Flows) || g.bytes+len(packet) > int(l.Bytes) {
		x.flush(d)
	}
	if len(g.packets) == 0 {
		g.since = x.now
	}
	packet = bytes.Clone(packet)
	g.packets = append(g.packets, packet)
	g.bytes += len(packet)
	if f := g.admit(packet, spans, x.registry); f != nil {
		f.crc = g.digest.Add(f.crc, packet)
		return
	}
	g.digest.AddVerbatim(packet)
	g.groups = append(g.groups, Group{Kind: Verbatim, Spans: []Span{{
		Body: packet, Key: uint64(len(packet)),
	}}})
	g.barrier = len(g.groups)
}

// flush encodes the packets queued at gateway d, if there are any.
func (x *exchange) flush(d int) {
	x.t.Helper()
	if len(x.gateways[d].packets) > 0 {
		x.write(d)
	}
}

// report writes a frame even if no packets are queued, in order to acknowledge the peer's frames.
func (x *exchange) report(d int) {
	x.t.Helper()
	x.write(d)
}

func (x *exchange) write(d int) {
	x.t.Helper()
	g := x.gateways[d]
	f := &frame{groups: g.groups, packets: g.packets, digest: g.digest}
	f.Result = g.enc.Encode(Frame{Now: x.now, Groups: g.groups, Reuse: g.reuse()}, nil, nil)
	g.clear()
	x.last[d] = f
	x.bytes[d] += f.size()
	x.inFlight[d] = append(x.inFlight[d], f)
	if !x.late {
		x.deliver(d)
	}
}

// send encodes packets in one frame and returns it.
func (x *exchange) send(d int, packets ...[]byte) *frame {
	x.t.Helper()
	for _, b := range packets {
		x.add(d, b)
	}
	x.flush(d)
	return x.last[d]
}

// run queues a packet that arrives at the time now, after flushing packets that have waited for 5 ms.
func (x *exchange) run(d int, now time.Duration, packet []byte) {
	x.t.Helper()
	x.now = now
	for d, g := range x.gateways {
		if now-g.since >= 5*ms {
			x.flush(d)
		}
	}
	x.add(d, packet)
}

// deliver delivers the oldest frame in flight from gateway d, if there is one.
func (x *exchange) deliver(d int) {
	x.t.Helper()
	if len(x.inFlight[d]) == 0 {
		return
	}
	f := x.inFlight[d][0]
	x.inFlight[d] = x.inFlight[d][1:]
	x.count[d]++
	there := x.gateways[1-d]
	got, err := there.dec.Decode(f.Control, f.Literals)
	if err != nil {
		x.t.Fatalf("frame %d of direction %d: %v", x.count[d], d, err)
	}
	if got.Digest != f.digest {
		x.t.Fatalf("frame %d of direction %d: digest %08x, expected %08x", x.count[d], d, got.Digest, f.digest)
	}
	x.same(f.packets, got)
	for n := range there.enc.Learned(there.dec) {
		if f := there.flows[n.Key.Reverse()]; f != nil {
			there.enc.Pair(&f.Flow, n)
		} else {
			there.enc.Unpaired(n)
		}
	}
	if !x.late {
		x.compare(d)
	}
}

// same checks that the rebuilt packets equal the originals, in the same order within each flow.
func (x *exchange) same(packets [][]byte, got Rebuilt) {
	x.t.Helper()
	if len(got.Ends) != len(packets) {
		x.t.Fatalf("%d packets sent, %d rebuilt", len(packets), len(got.Ends))
	}
	want := map[string][][]byte{}
	for _, b := range packets {
		want[flowName(b)] = append(want[flowName(b)], b)
	}
	start := 0
	for _, end := range got.Ends {
		b := got.Packets[start:end]
		start = end
		q := want[flowName(b)]
		if len(q) == 0 || !bytes.Equal(q[0], b) {
			x.t.Fatalf("flow %x: rebuilt %x, expected first of %x", flowName(b), b, q)
		}
		want[flowName(b)] = q[1:]
	}
}

// flowName returns a key that is equal for packets of the same flow, whose order must be preserved.
func flowName(b []byte) string {
	switch {
	case len(b) >= 24 && b[0]>>4 == 4:
		return string(b[9:10]) + string(b[12:24])
	case len(b) >= 44 && b[0]>>4 == 6:
		return string(b[6:7]) + string(b[8:44])
	}
	return ""
}

// compare checks that the encoder and decoder of direction d have the same state. That holds once the newest frame
// has arrived, unless its sender has received a frame since.
func (x *exchange) compare(d int) {
	x.t.Helper()
	if at := codectest.Differ(x.encoder(d), x.decoder(d), true); at != "" {
		x.t.Fatalf("the ends drift apart with frame %d of direction %d: %s", x.count[d], d, at)
	}
}

// settle delivers all queued packets and frames, exchanges acknowledgements, and compares the states of both
// directions.
func (x *exchange) settle() {
	x.t.Helper()
	for d := range x.gateways {
		x.flush(d)
		for len(x.inFlight[d]) > 0 {
			x.deliver(d)
		}
	}
	for d := range x.gateways {
		x.report(d)
		for len(x.inFlight[d]) > 0 {
			x.deliver(d)
		}
		x.compare(d)
	}
}

// small returns limits under which every shared table has n entries, so that evictions happen constantly.
func small(n int) wire.Limits {
	return wire.Limits{Flows: uint32(n), Templates: uint32(n), Bodies: uint32(60 * n), Packets: uint32(n), Bytes: 2 * wire.MaxPacket}
}

// context returns the shared state of a packet's flow in direction d.
func (x *exchange) context(d int, packet []byte) *context {
	x.t.Helper()
	var seg parsers.Segment
	if err := x.gateways[d].parser.Decode(bytes.Clone(packet), &seg); err != nil {
		x.t.Fatal(err)
	}
	i := slices.IndexFunc(x.encoder(d).contexts, func(f *context) bool { return f != nil && f.key == seg.Key })
	if i < 0 {
		x.t.Fatalf("no context for %x", packet)
	}
	return x.encoder(d).contexts[i]
}
