package lane

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/split/estimate"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// An epoch is the lifetime of the compression state that both ends of a lane share. Its core decides
// what to send and when. Up to three goroutines drive the core: the writer, the stream reader and the
// datagram reader.
type epoch struct {
	lane       *Lane
	stream     Stream
	datagrams  datagrams          // datagrams is nil if the transport has none.
	transport  estimate.Transport // transport describes the packets that carry the stream.
	overTCP    bool               // overTCP is set if the rules of SPEC.md 19 apply.
	hasMarks   bool               // hasMarks is set if the rules of SPEC.md 22 apply.
	hasHistory bool               // hasHistory is set if the codec can copy from earlier payloads.
	decrypts   bool               // decrypts is set if the codec has keys for some TLS connections.
	maxTopics  int                // maxTopics bounds the sent topics that are counted separately.
	inherited  int                // inherited is the memory of the topics that earlier epochs have sent.
	expanding  chan struct{}      // expanding is a lock that a reader holds until it has delivered.
	woken      chan struct{}      // woken makes the writer poll the core.

	decodeTook time.Duration // decodeTook is the time of the last frame. The expanding lock guards it.

	counted  atomic.Pointer[Totals] // counted serves snapshots that cannot wait for mu.
	counting singleflight.Group
	buffered atomic.Int64 // buffered is the size of the stream reader's buffers.
	recheck  atomic.Bool  // recheck is set while a wire.RecordRecheck waits to be sent.

	mu       sync.Mutex // mu guards the fields below. It is never held during I/O.
	core     *lanecore.End
	codec    *aggregate.Lane
	kinds    kindSums
	observer *observer
	echoes   echoes
	split    splitState
	wakeAt   time.Duration    // wakeAt is when the writer's timer fires.
	memory   aggregate.Memory // memory is what the budget was last told.
	spareAt  time.Duration    // spareAt is when the budget is next asked for spare memory.
	tally    frameCounter
}

// newEpoch returns an epoch that runs a codec over a stream, and over datagrams unless they are nil.
func newEpoch(l *Lane, s Stream, d datagrams, cfg aggregate.Config) (*epoch, error) {
	e := &epoch{
		lane:       l,
		stream:     s,
		datagrams:  d,
		observer:   newObserver(l, &cfg, l.Class == tunnel.ClassBulk),
		hasMarks:   l.Class == tunnel.ClassBulk,
		echoes:     echoes{owed: l.Self.Announce, changed: make(chan struct{})},
		hasHistory: cfg.Limits.History > 0,
		decrypts:   cfg.TLS != nil,
		tally:      l.counters.newFrameCounter(s.Overhead()),
		woken:      make(chan struct{}, 1),
		expanding:  make(chan struct{}, 1),
		maxTopics:  sentTopicsFor(cfg.Limits),
		inherited:  l.retiredMemory(),
	}

	carrier := tunnel.QUIC
	if t, ok := s.(*tunnel.Lane); ok {
		carrier = t.Carrier()
	}
	e.overTCP = carrier != tunnel.QUIC
	e.transport = estimate.TransportOf(carrier)
	e.transport.Overhead = s.Overhead() // It depends on the IP version.

	cfg.Observer = e.observer
	var err error
	if e.codec, err = aggregate.NewLane(cfg); err != nil {
		return nil, err
	}

	e.core = lanecore.New(lanecore.Config{
		Codec:      e.codec,
		Queue:      &coreQueue{queue: l.Queue, onSend: l.OnSend, hasMarks: e.hasMarks},
		Class:      l.Class,
		Path:       s.Path(),
		Stall:      l.Stall,
		Datagrams:  d != nil,
		StreamOnly: l.StreamOnly,
		Padded:     cfg.Pad != 0,
		Reliable:   e.overTCP,
		MaxAge:     l.Queue.MinAge(),
		Began:      l.Clock(),
		Suspended:  l.Suspended,
		OnFrame:    e.countSent,
		Stopwatch:  l.Clock,

		PeerMaySleep: l.PeerMaySleep != nil && l.PeerMaySleep(),
	})
	return e, nil
}

func (e *epoch) wake() {
	select {
	case e.woken <- struct{}{}:
	default:
	}
}

// countSent counts a frame that the core has sent. The caller holds mu.
func (e *epoch) countSent(now time.Duration, f lanecore.Frame, arrivals []lanecore.Arrival) {
	e.tally.Sent(now, f, arrivals)
	e.boundTopics()
	e.endFrame(now, tunnel.Sent, f.Size, f.Packets)
}

// countReceived counts a frame that has been decoded. The caller holds mu.
func (e *epoch) countReceived(now time.Duration, f lanecore.Frame, packets [][]byte) {
	var sum supersegment.Count
	for _, p := range packets {
		count := e.observer.Count(p)
		sum.Packets += count.Packets
		sum.Bytes += count.Bytes
	}
	e.tally.Received(now, f, sum)
	e.endFrame(now, tunnel.Received, f.Size, f.Packets)
}

// postponeStall restarts the wait for an acknowledgement that has a reason to be late.
func (e *epoch) postponeStall() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.core.PostponeStall(e.lane.Clock())
}

// chargeMemory reports a change in memory use to the budget. The caller holds mu.
func (e *epoch) chargeMemory() {
	l := e.lane
	m := e.codec.Memory()
	m.Received += int(e.buffered.Load()) + l.flows.held() + e.observer.held()
	m.Sent += l.Queue.Memory() + e.inherited

	if m != e.memory {
		e.memory = m
		l.Budget.Hold(l.Class, m)
	}
}

// spareInterval keeps the process budget's lock, which all peers share, out of most frames.
const spareInterval = time.Second

// updateSpare tells the codec how much memory there is to spare. The caller holds mu.
func (e *epoch) updateSpare(now time.Duration) {
	if now >= e.spareAt && e.lane.Class == tunnel.ClassMessages {
		e.spareAt = now + spareInterval
		e.codec.SetSpare(e.lane.Budget.Spare())
	}
}

// recover turns a panic in the codec into an error, so that no input can stop the gateway.
func (e *epoch) recover(err *error) {
	if r := recover(); r != nil {
		e.lane.Log.Debug("panic", "value", r, "stack", string(debug.Stack()))
		*err = fmt.Errorf("%w: %v", ErrOwn, r)
	}
}
