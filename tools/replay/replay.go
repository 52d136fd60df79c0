package replay

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/wire"
	"sheaf/internal/lanecore"
	"sheaf/parsers"
)

// Config says how to replay.
type Config struct {
	Lane aggregate.Config // its Registry is required
	// Secrets, where not nil, are those of TLS connections, which are opened as far as
	// they are known when their packets come. Config.Lane.TLS is not used.
	Secrets seal.Source
	// Link is what carries frames. Where it is nil a frame costs its bytes and, for each
	// 1,200 of them begun, Overhead more; nothing else is sent, and no answer is held.
	Link     *Link
	Overhead int
	// Broker, where valid, is which end of a conversation is the broker's.
	Broker Endpoint
	// Names are those of guests by their addresses, of which the Report tells by name.
	Names map[netip.Addr]string
	// Compare asks for Rivals in the Report.
	Compare bool
	// Survey asks for one in the Report, at eight or nine times the time and the memory.
	Survey bool
	// Split, if not nil, asks for a prediction of split mode in the Report.
	Split *SplitConfig
	// MaxFlows bounds the flows whose direction is remembered; 1,048,576 where it is 0. At
	// it, what waits is sent and all are forgotten.
	MaxFlows int
	// Rebuilt, where not nil, gets every rebuilt packet, borrowed for the call,
	// and when it left the gateway by the clock of the capture; zero where the
	// capture has no times.
	Rebuilt func(at time.Time, packet []byte) error
	// Progress, where not nil, is called now and then.
	Progress func()
}

// A Direction is one of the two ways through the lane.
type Direction int

const (
	Up   Direction = iota // from the clients to the broker
	Down                  // back
)

func (d Direction) String() string { return [...]string{"up", "down"}[d] }

// Counts are what went through a lane in one direction or in both.
type Counts struct {
	Packets     uint64 `json:"packets"`
	Rebuilt     uint64 `json:"rebuilt"`
	Identical   uint64 `json:"identical"`
	Mismatched  uint64 `json:"mismatched"` // different, missing, or never sent
	BytesIn     uint64 `json:"bytes_in"`   // of IP packets
	Frames      uint64 `json:"frames"`
	BytesFrames uint64 `json:"bytes_frames"`
	Carried
}

func (c *Counts) add(o *Counts) {
	c.Packets += o.Packets
	c.Rebuilt += o.Rebuilt
	c.Identical += o.Identical
	c.Mismatched += o.Mismatched
	c.BytesIn += o.BytesIn
	c.Frames += o.Frames
	c.BytesFrames += o.BytesFrames
	c.Carried.add(&o.Carried)
}

// A FaultError tells that a frame could not be taken apart, which ends a lane's
// epoch: the codec is at fault, not the capture.
type FaultError struct {
	Direction Direction
	Frame     uint64 // from 1, in its direction
	Err       error
}

// Error returns which frame it was and what was wrong with it.
func (e *FaultError) Error() string {
	return fmt.Sprintf("frame %d %s could not be decoded: %v", e.Frame, e.Direction, e.Err)
}

// Unwrap returns the cause.
func (e *FaultError) Unwrap() error { return e.Err }

// A Replay is two gateways joined in memory. Make one with New for each capture.
type Replay struct {
	cfg    Config
	ends   [2]*aggregate.Lane // Up: beside the clients; Down: beside the broker
	cores  [2]*lanecore.End   // cores decide what the ends send, and when.
	tables [2]*seal.Table     // of the ends; nil where no TLS is opened
	seg    parsers.Segment
	parse  parsers.Decoder
	ways   [2]way
	link   *carrier
	rivals []*rival
	bridge *bridge      // bridge is nil without Config.Compare.
	survey *survey      // nil where none is asked for
	split  *splitTrials // split is nil without Config.Split.
	ready  []*exchange  // whose held packets are to be looked at
	sides  *sides
	now    time.Duration // of the last frame
	last   time.Duration // of the last packet
	end    time.Duration // when listening ended; 0 for a file
	first  time.Time     // when the capture began; zero if it does not say
	number int           // of the last packet in its capture
	skips  map[string]uint64
	copies copies
	resent resent
	fault  error
	// Encode and Decode are the time spent in mergers and in expanders.
	Encode, Decode time.Duration
	// Worst describes the first packet that came out different, if there is one.
	Worst string
}

// A way is one direction of a Replay.
type way struct {
	Counts   // without Carried, which the link has
	ledger   ledger
	batchEnd time.Duration // batchEnd is when the latest batch was sent.
}

// newLane returns one end of a lane on a gateway that has memory to spare.
func newLane(cfg aggregate.Config) (*aggregate.Lane, error) {
	l, err := aggregate.NewLane(cfg)
	if err == nil {
		l.SetSpare(int(cfg.Limits.Model))
	}
	return l, err
}

// New returns a Replay at the start of a lane's life. The gateways agree on a
// version and on limits as live ones do.
func New(cfg Config) (*Replay, error) {
	hello := wire.Hello{Min: wire.Version, Max: wire.Version, Limits: cfg.Lane.Limits}
	if hello.Limits == (wire.Limits{}) {
		hello.Limits = wire.DefaultLimits
	}
	peer, _, err := wire.ParseHello(wire.AppendHello(nil, hello))
	if err != nil {
		return nil, fmt.Errorf("starting a lane: %w", err)
	}
	if _, cfg.Lane.Limits, err = wire.Negotiate(hello, peer); err != nil {
		return nil, fmt.Errorf("starting a lane: %w", err)
	}
	r := &Replay{cfg: cfg, link: newCarrier(&cfg), skips: make(map[string]uint64)}
	r.sides = newSides(cfg.Lane.Registry, cfg.Broker)
	r.sides.guests = newGuests(cfg.Names)
	for i := range r.ends {
		lane := cfg.Lane
		if cfg.Secrets != nil {
			r.tables[i] = r.table(Direction(i))
			lane.TLS = r.tables[i]
		}
		if r.ends[i], err = newLane(lane); err != nil {
			return nil, fmt.Errorf("starting a lane: %w", err)
		}
		r.cores[i] = lanecore.New(cfg.core(r.ends[i]))
	}
	if cfg.Compare {
		if r.rivals, err = newRivals(&cfg); err != nil {
			return nil, err
		}
		if r.bridge, err = newBridge(&cfg, cmp.Or(cfg.Lane.Window, aggregate.Defaults().Window)); err != nil {
			return nil, err
		}
	}
	if cfg.Split != nil {
		if r.split, err = r.newSplitTrials(); err != nil {
			return nil, err
		}
	}
	if cfg.Survey {
		if r.survey, err = newSurvey(cfg); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Add takes the next packet of the capture, borrowed for the call. Time must not
// run backwards.
func (r *Replay) Add(at time.Duration, packet []byte) error {
	if err := r.advance(at, false); err != nil {
		return err
	}
	if len(r.sides.flows) >= cmp.Or(r.cfg.MaxFlows, maxFlows) {
		if err := r.drain(at); err != nil {
			return err
		}
		r.sides.forget()
	}
	if r.survey != nil {
		if err := r.survey.add(at, r.number, packet); err != nil {
			return err
		}
	}
	r.last = at
	r.number++
	f := r.sides.flow(packet)
	w := &r.ways[f.dir]
	w.Packets++
	w.BytesIn += uint64(len(packet))
	if r.bridge != nil {
		if err := r.bridge.add(at, f, packet); err != nil {
			return err
		}
	}
	if r.split != nil {
		if err := r.split.add(at, f, packet); err != nil {
			return err
		}
	}
	if c := (captured{f, r.number, packet}); !r.hold(at, c) {
		if err := r.merge(at, c); err != nil {
			return err
		}
	}
	return r.advance(at, true)
}

// merge gives a packet to its gateway.
func (r *Replay) merge(at time.Duration, c captured) error {
	f, packet := c.flow, c.packet
	r.ask(at, c)
	r.ways[f.dir].ledger.send(f, c.number, packet)
	if err := r.foresee(f.dir, packet); err != nil {
		return err
	}
	start := time.Now()
	err := r.cores[f.dir].Add(at, packet)
	r.Encode += time.Since(start)
	if err != nil {
		return fmt.Errorf("packet %d: %w", c.number, err)
	}
	if !f.of.recognised {
		f.of.recognised = r.ends[f.dir].Merger.Protocol(&f.key) != parsers.Opaque
	}
	return nil
}

// foresee has the two ends know of a TLS handshake what they would. A capture is of one
// place: an answer stands in it a moment behind its question, which a lane brings later and
// a live gateway has had all the same. So the far end gets to know a hello before it comes
// out of the lane, and this end what the far one is about to tell of the secrets.
func (r *Replay) foresee(dir Direction, packet []byte) error {
	near, far := r.tables[dir], r.tables[1-dir]
	if near == nil || r.parse.Decode(packet, &r.seg) != nil || r.seg.TransportLen == 0 || len(r.seg.Payload()) == 0 {
		return nil
	}
	far.Passed(&r.seg.Key, 0, r.seg.Payload())
	if !near.Knows(&r.seg.Key) && far.Knows(&r.seg.Key) && r.ends[1-dir].Merger.Pending() > 0 {
		return r.flush(1-dir, aggregate.FlushUrgent)
	}
	return nil
}

// Finish sends what still waits.
func (r *Replay) Finish() error {
	err := r.advance(1<<62, true)
	r.now = max(r.now, r.end)
	r.link.advance(r.now + r.link.AckDelay)
	for _, v := range r.rivals {
		v.link.advance(r.now + v.link.AckDelay)
	}
	if r.bridge != nil && err == nil {
		err = r.bridge.flush(never)
	}
	if r.split != nil && err == nil {
		err = r.split.finish(max(r.last, r.end))
	}
	if r.survey != nil && err == nil {
		err = r.survey.finish(r)
	}
	return err
}

// drain sends all that waits or is held, whether it is due or not.
func (r *Replay) drain(at time.Duration) error {
	r.now = max(r.now, at)
	for d := Up; !r.ways[Up].ledger.empty() || !r.ways[Down].ledger.empty(); d = 1 - d {
		if r.ways[d].ledger.empty() {
			continue
		}
		if err := r.flush(d, aggregate.FlushEnd); err != nil {
			return err
		}
		if err := r.release(); err != nil {
			return err
		}
	}
	return nil
}

// advance moves the clock, flushing what is due on the way: before at, or at it
// too. What is due first goes first.
func (r *Replay) advance(at time.Duration, inclusive bool) error {
	for r.fault == nil {
		r.fault = r.release()
		if r.fault != nil {
			break
		}
		dir := Up
		due, why := r.deadline(Up)
		if down, reason := r.deadline(Down); down < due {
			dir, due, why = Down, down, reason
		}
		if due > at || due == at && !inclusive {
			return nil
		}
		r.now = max(r.now, due)
		r.fault = r.flush(dir, why)
	}
	return r.fault
}

// flush sends a frame, without packets where none wait, and checks what becomes of it.
func (r *Replay) flush(dir Direction, why aggregate.Reason) error {
	w, m := &r.ways[dir], &r.ends[dir].Merger
	if m.Batching() {
		w.batchEnd = r.now
	}
	before, start := m.Stats().BytesFrames, time.Now()
	out := r.cores[dir].Flush(r.now, why)
	middle := time.Now()
	var packets [][]byte
	err := r.cores[1-dir].Deliver(r.now, out, func(decoded [][]byte) error {
		packets = decoded // They stay valid, because no other frame follows.
		return nil
	})
	r.Decode += time.Since(middle)
	r.Encode += middle.Sub(start)

	size := m.Stats().BytesFrames - before
	onLink := r.link.carry(dir, r.now, burst{Output: out, extra: r.resend(r.crossed(dir)), isReport: w.ledger.empty()})
	w.Frames++
	w.BytesFrames += size
	r.sides.guests.count(&w.ledger, int(size), onLink)
	if r.survey != nil {
		r.survey.devices.count(&w.ledger, onLink)
		r.survey.timeline.carry(r.now, r.Total().Carried)
	}
	if err != nil {
		for d := range r.ways {
			r.ways[d].Mismatched += r.ways[d].ledger.pending()
		}
		return &FaultError{Direction: dir, Frame: w.Frames, Err: err}
	}
	for _, v := range r.rivals {
		if err := v.frame(dir, r.now, &w.ledger, m.Asks()); err != nil {
			return err
		}
	}
	return r.check(dir, packets)
}

// check compares the packets of a frame with those that were sent.
func (r *Replay) check(dir Direction, packets [][]byte) error {
	w := &r.ways[dir]
	identical := uint64(0)
	for _, p := range packets {
		switch sent, number, ok := w.ledger.take(r.sides, dir, p); {
		case ok && string(sent) == string(p):
			identical++
		case ok:
			r.note("packet %d %s, %s", number, dir, difference(sent, p))
		default:
			r.note("frame %d %s held a packet of %d bytes that was not sent", w.Frames, dir, len(p))
		}
		if r.cfg.Rebuilt != nil {
			if err := r.cfg.Rebuilt(r.wall(), p); err != nil {
				return err
			}
		}
	}
	if number, lost := w.ledger.lost(); lost {
		r.note("packet %d %s was lost", number, dir)
	}
	w.Rebuilt += uint64(len(packets))
	w.Identical += identical
	w.Mismatched += max(uint64(len(packets)), w.ledger.size()) - identical
	w.ledger.reset()
	return nil
}

// wall returns the time of the last frame by the clock of the capture.
func (r *Replay) wall() time.Time {
	if r.first.IsZero() {
		return r.first
	}
	return r.first.Add(r.now)
}

// note keeps the first difference.
func (r *Replay) note(format string, args ...any) {
	if r.Worst == "" {
		r.Worst = fmt.Sprintf(format, args...)
	}
}

// Way returns what was counted in a direction.
func (r *Replay) Way(d Direction) Counts {
	c := r.ways[d].Counts
	c.Carried = r.link.ways[d]
	return c
}

// Stats returns what the merger of a direction counted, valid until the next call.
func (r *Replay) Stats(d Direction) *aggregate.Stats { return r.ends[d].Merger.Stats() }

// Total returns what was counted in both directions.
func (r *Replay) Total() Counts {
	c := r.Way(Up)
	c.add(new(r.Way(Down)))
	return c
}

// registry returns the table of protocols in use.
func (r *Replay) registry() *parsers.Registry { return r.cfg.Lane.Registry }
