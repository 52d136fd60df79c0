package lane

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/limit"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/wire"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

var (
	// ErrStall ends an epoch in which the peer stopped making progress.
	ErrStall = lanecore.ErrStall
	// ErrPath ends an epoch whose packets exceed the path MTU.
	ErrPath = fmt.Errorf("no progress: %w", tunnel.ReasonPath)
	// ErrPeer matches the errors that the peer caused.
	ErrPeer = errors.New("invalid data from the peer")
	// ErrOwn matches internal errors. They end the epoch but not the gateway.
	ErrOwn = errors.New("internal error")

	errPeerSilent = errors.New("the peer is not responding")
)

// A Lane holds the state that outlives epochs. Its methods are safe for concurrent use.
type Lane struct {
	Config

	flows    peerFlows // flows belongs to Run.
	minRTT   atomic.Int64
	isSilent atomic.Bool // isSilent is set if the peer was silent when the path was last observed.
	staged   [][]byte    // staged belongs to the Batch that holds the lane.

	health   healthState
	counters counters
	reply    atomic.Pointer[reply]
	grace    atomic.Int64 // grace is the stall time of the path as last observed.
	// offersTLS is set once the lane's Hello accepts decrypted TLS.
	offersTLS atomic.Bool
	// expired and expiredBytes count the peer's packets that have arrived too late.
	expired, expiredBytes atomic.Uint64

	mu      sync.Mutex // mu is taken after epoch.mu.
	totals  Totals     // totals covers the epochs that have ended.
	kinds   kindSums   // kinds sums the topics of totals.
	current *epoch     // current is nil between epochs.
	stream  Stream     // stream is that of the current epoch or of its handshake, or nil.
}

// New returns a lane that queues packets until Run is called.
func New(cfg Config) *Lane { return &Lane{Config: cfg} }

// Enqueue copies packets that arrived at now into the lane's queue.
func (l *Lane) Enqueue(now time.Duration, packets ...[]byte) {
	l.noteSuspend()
	l.Queue.Put(now, packets...)
}

// noteSuspend lets the queue drop the packets that have waited through a suspend of the host. It runs before packets
// are added or taken, because Clock cannot tell the packets from before a suspend from later ones.
func (l *Lane) noteSuspend() {
	if l.Suspended != nil {
		l.Queue.SetSuspended(l.Suspended())
	}
}

// connectGrace is how long an outage must last before new TCP connections are refused. TCP should
// repeat a SYN for that long (RFC 1122 section 4.2.3.5), so it would connect after any shorter gap.
const connectGrace = 3 * time.Minute

// Admit decides what happens to a host's packet. Once the lane has been down for the
// stall time, the host should get an ICMP error. That does not abort an established TCP
// connection, so its segments are still queued and can leave as soon as the lane is up.
// It does abort a handshake, which therefore gets no error while the outage may be a short gap.
func (l *Lane) Admit(now time.Duration, h *ip.Header) (enqueue, unreachable bool) {
	if !l.WakeIfDown() {
		return true, false
	}

	grace := max(l.Stall, time.Duration(l.grace.Load()))
	isEstablished := fairqueue.Retains(h)
	mayBeHandshake := h.Proto == ip.TCP && !isEstablished
	if mayBeHandshake && !l.peerHasStopped(now) {
		grace = max(grace, connectGrace)
	}

	unreachable = l.health.Downtime(now) > grace
	return !unreachable || isEstablished, unreachable
}

// peerHasStopped reports whether the lane is down because the peer has announced its shutdown.
func (l *Lane) peerHasStopped(now time.Duration) bool {
	return errors.Is(l.health.Fault(now), tunnel.ReasonShutdown)
}

// IsDown reports whether the lane has no epoch, or its peer has stopped responding.
func (l *Lane) IsDown() bool { return l.health.IsDown() }

// WakeIfDown asks the tunnel to look for the peer if the lane is down, and reports whether it is.
func (l *Lane) WakeIfDown() (down bool) {
	down = l.IsDown()
	if down && l.Wake != nil {
		l.Wake()
	}
	return down
}

// Fault returns why the lane is down, or nil if it is up.
func (l *Lane) Fault(now time.Duration) error {
	if e := l.currentEpoch(); e != nil && e.stream.Path().Silent {
		return errPeerSilent
	}
	return l.health.Fault(now)
}

// observe adapts the lane to the path of its current epoch.
func (l *Lane) observe(p tunnel.Path) {
	// The first round trip after an outage can include the outage, and must not make the
	// packets from before it young again.
	wasSilent := l.isSilent.Swap(p.Silent)
	if wasSilent {
		l.Queue.DropStale(l.Clock())
	}

	l.Queue.SetMaxAge(lanecore.ExchangeTime(p))
	l.minRTT.Store(int64(p.MinRTT))
	l.grace.Store(int64(lanecore.StallTime(l.Stall, p)))

	if l.health.SetSilent(l.Clock(), p.Silent) && l.OnUp != nil {
		l.OnUp()
	}
}

// MinRTT returns the shortest round trip of the last epoch's path, or 0 if none was measured.
func (l *Lane) MinRTT() time.Duration { return time.Duration(l.minRTT.Load()) }

// LastHeard returns when the last frame arrived, or 0 if none has.
func (l *Lane) LastHeard() time.Duration { return l.counters.LastHeard() }

// Probe takes and releases each lock on a packet's path. It blocks while the lane is
// stuck, which lets a watchdog notice.
func (l *Lane) Probe() {
	l.Queue.Drops()
	if e := l.currentEpoch(); e != nil {
		e.mu.Lock()
		defer e.mu.Unlock()
	}
}

// These end an epoch on purpose.
var (
	errRenewed   = fmt.Errorf("the settings have changed: %w", tunnel.ReasonClosed)
	errDiscarded = fmt.Errorf("a device has moved to the direct path, so its unsent data is dropped: %w", tunnel.ReasonClosed)
)

// Renew ends the current epoch, so that the next one makes a new offer of split mode.
func (l *Lane) Renew() { l.endEpoch(errRenewed) }

// DiscardUnsent drops the queued packets, and ends the current epoch with the frames that the peer has not received.
func (l *Lane) DiscardUnsent() {
	l.Queue.Clear()
	l.endEpoch(errDiscarded)
}

func (l *Lane) endEpoch(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stream != nil {
		l.stream.Reset(cause)
	}
}

// RenewForTLS is like Renew, unless the lane already accepts decrypted TLS.
func (l *Lane) RenewForTLS() {
	if !l.offersTLS.Load() {
		l.Renew()
	}
}

func (l *Lane) setStream(s Stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stream = s
}

func (l *Lane) currentEpoch() *epoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current
}

// Run runs one epoch after another until ctx ends. Queued packets wait for the next epoch.
func (l *Lane) Run(ctx context.Context) {
	defer l.Split.Reset()
	for ctx.Err() == nil {
		s, err := l.Open(ctx)
		if errors.Is(err, tunnel.ErrClosed) {
			<-ctx.Done() // The peer is being removed.
		}
		if errors.Is(err, tunnel.ErrStandby) { // For the hosts, a move to another hub is like a restart.
			l.health.PeerRestarted()
			l.resetFlows(l.flows.begin(wire.Hello{}))
			l.releaseMemory(err)
			l.Split.Reset()
		}
		if err != nil {
			continue // The tunnel paces its own attempts.
		}

		err = l.runEpoch(ctx, s)
		l.Split.End(err)
		l.Settings.End()
		l.releaseMemory(err)

		repeats := l.health.End(l.Clock(), err)
		if isMismatch(err, repeats) {
			_ = s.Decline(err)
		} else {
			endStream(s, err)
		}
		if ctx.Err() == nil {
			l.logEnd(err, repeats)
		}
	}
}

// endStream ends the stream of an epoch. Over TCP, a stream that works is closed instead of reset.
// TCP repeats a FIN but not a reset, and an idle site that has missed the reset would open no new lane for minutes.
func endStream(s Stream, cause error) {
	stillWorks := errors.Is(cause, tunnel.ReasonClosed) || errors.Is(cause, limit.ErrMemory)
	if t, ok := s.(*tunnel.Lane); ok && stillWorks && t.Carrier() != tunnel.QUIC {
		_ = t.Close() // It cannot fail over TCP.
		return
	}
	s.Reset(cause)
}

// runEpoch runs one epoch over s and returns the error that ended it.
func (l *Lane) runEpoch(ctx context.Context, s Stream) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { endStream(s, context.Cause(ctx)) })()

	l.setStream(s)
	defer l.setStream(nil)
	e, err := l.negotiate(s)
	if err != nil {
		return err
	}

	l.begin(e)
	defer func() { l.retire(e, context.Cause(ctx)) }()
	l.Budget.Begin(l.Class, cancel)

	var loops sync.WaitGroup
	loops.Go(func() { cancel(e.readStream(ctx)) })
	if e.datagrams != nil {
		loops.Go(func() { cancel(e.readDatagrams(ctx)) })
	}
	cancel(e.write(ctx))
	loops.Wait()

	if reset, ok := errors.AsType[*tunnel.ResetError](context.Cause(ctx)); ok && reset.Remote && e.overTCP {
		l.OnFailure()
	}
	return context.Cause(ctx)
}

// negotiate exchanges Hellos and returns an epoch with the agreed parameters.
func (l *Lane) negotiate(s Stream) (*epoch, error) {
	if l.TLS == nil && l.OpenTLS != nil {
		l.TLS = l.OpenTLS()
	}
	l.offersTLS.Store(l.TLS != nil)

	own := l.Hello
	own.Seals = own.Seals || l.TLS != nil
	own.Privacy = l.Codec.Privacy()
	own.Limits = l.proposeLimits()

	datagrams := datagramsOf(s) // The peer may send datagrams as soon as it has our Hello.
	theirs, limits, err := handshake(s, own)
	if err != nil {
		return nil, err
	}

	if l.OnHello != nil {
		l.OnHello(theirs.Instance)
	}
	if theirs.Instance != l.flows.instance {
		l.health.PeerRestarted()
		l.Advisor.Restart()
	}
	l.resetFlows(l.flows.begin(theirs))

	cfg := l.Codec
	cfg.Limits = limits
	cfg.Interactive = l.Class == tunnel.ClassBulk
	cfg.Grant(theirs.Privacy)
	if theirs.Seals && l.TLS != nil {
		cfg.TLS = l.TLS
	}
	cfg.SendHistory = tablesize.SendHistory(cfg.Limits)

	e, err := newEpoch(l, s, datagrams, cfg)
	if err != nil {
		return nil, err
	}

	if t, ok := s.(*tunnel.Lane); ok {
		t.EnableTransfers(l.StreamOnly)
	}
	e.offerSplit()
	if l.Settings != nil {
		l.Settings.Begin(e.wake)
	}
	return e, nil
}

// begin makes e the current epoch.
func (l *Lane) begin(e *epoch) {
	l.reply.Store(nil)
	l.mu.Lock()
	l.current = e
	l.mu.Unlock()

	l.health.Begin(l.Clock(), steadyTime(l.Stall, e.core.Path()))
	if l.OnUp != nil {
		l.OnUp()
	}
	if l.Mismatch.resolve() {
		l.Log.Info("the peer is compatible again", "peer", l.Peer)
	}
}

// retire keeps the counters and flows of an epoch that has ended.
func (l *Lane) retire(e *epoch, cause error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()

	l.totals.Add(e.totals())
	l.totals.Sent.KeepTopics(maxRetiredTopics)

	if errors.Is(cause, limit.ErrReclaimed) {
		l.flows.limit = min(l.flows.limit, minFlows)
	}
	l.flows.keep(e.codec.Expander.Streams)
	l.current = nil
}

// logEnd logs why an epoch ended or failed to begin. A persistent failure gets one
// warning, and its repeats are logged at debug level.
func (l *Lane) logEnd(cause error, repeats int) {
	level := slog.LevelInfo
	message := "epoch ended"
	switch {
	case isMismatch(cause, repeats):
		level = slog.LevelDebug
		message = "the peer is incompatible"
		if l.Mismatch.record(cause) {
			level = slog.LevelWarn
		}
	case repeats == unstableFlaps:
		level = slog.LevelWarn
		message = "lane is unstable"
	case repeats > unstableFlaps, isRoutineEnd(cause):
		level = slog.LevelDebug
	}

	l.Log.Log(context.Background(), level, message, "peer", l.Peer, "lane", l.Class, "why", cause)
}

// isRoutineEnd reports whether an epoch has ended on purpose or with its connection, whose end the tunnel logs.
func isRoutineEnd(cause error) bool {
	reason, _ := errors.AsType[tunnel.Reason](cause)
	switch reason {
	case tunnel.ReasonProtocol, tunnel.ReasonVersion, tunnel.ReasonStalled,
		tunnel.ReasonCorrupt, tunnel.ReasonMalformed,
		tunnel.ReasonLimit, tunnel.ReasonPath:
		return false
	case tunnel.ReasonUnknown: // TCP carries no reason, so the peer logs its own.
		reset, isReset := errors.AsType[*tunnel.ResetError](cause)
		isResetByPeer := isReset && reset.Remote
		return isResetByPeer || errors.Is(cause, io.EOF)
	}
	return true
}

// proposeLimits returns the limits for the next epoch, and applies them to the tables
// that outlive it.
func (l *Lane) proposeLimits() wire.Limits {
	limits := l.Hello.Limits
	if limits == (wire.Limits{}) {
		limits = l.Budget.Limits(l.Class)
	}

	l.flows.limit = int(limits.Flows)
	if l.TLS != nil {
		l.TLS.Limit(2 * int(limits.Flows)) // The table covers this epoch and the previous one.
	}
	return limits
}

// releaseMemory reports to the budget what an epoch leaves behind. An epoch that has exceeded
// a limit leaves almost nothing. After a routine end, the lane keeps what its connections still need.
func (l *Lane) releaseMemory(cause error) {
	l.Queue.Release()

	var retained aggregate.Memory
	shed := errors.Is(cause, limit.ErrMemory)
	if shed {
		l.flows.next = nil
	}
	if shed || errors.Is(cause, limit.ErrReclaimed) {
		l.releaseTopics()
	}

	if l.TLS != nil {
		if shed {
			l.TLS.Clear()
		}
		l.TLS.End()
		retained.Received, retained.Sent = l.TLS.Held()
	}

	retained.Received += l.flows.held() + l.counters.Topics.Held()
	retained.Sent += l.retiredMemory()
	l.Budget.Finish(l.Class, retained)
}
