package dialogue

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// A Layer selects either a connection's TCP payload or the plaintext inside its TLS.
type Layer uint8

// These are the layers.
const (
	Wire    Layer = iota // These are the bytes of the client's TCP connection.
	Content              // These are the bytes inside the TLS that a gateway has ended.
)

// A Watcher judges one connection. It is safe for concurrent use.
type Watcher struct {
	report func(ways.Outcome)
	began  time.Time
	// isDone is set once the outcome is known, so that the connection's further bytes take no lock.
	isDone atomic.Bool
	// reported is closed once the outcome has been reported. changed has a token after each event.
	reported, changed chan struct{}
	// pace is the longest wait of AwaitTurn, whose caller owns it.
	pace time.Duration

	mu       sync.Mutex // mu guards the fields below.
	dialogue dialogue
	opening  opening
	layer    Layer
	// timer fires at the dialogue's deadline, which was timerAt when the timer was set. It is nil without a deadline.
	timer   *time.Timer
	timerAt time.Duration
}

// NewWatcher returns a Watcher that observes the layer Wire. The Watcher calls report once, without holding a lock.
func NewWatcher(report func(ways.Outcome)) *Watcher {
	return &Watcher{report: report, began: time.Now(), reported: make(chan struct{}), changed: make(chan struct{}, 1)}
}

// follow applies an event to the dialogue, and reports the outcome if the event has decided it.
func (w *Watcher) follow(event func(d *dialogue, now time.Duration)) {
	if w.isDone.Load() {
		return
	}
	w.mu.Lock()
	d := &w.dialogue
	now := time.Since(w.began)
	event(d, now)
	hasDeadline := d.stage == answered || d.stage == presumed
	if hasDeadline && (w.timer == nil || w.timerAt != d.deadline()) {
		w.stopTimer()
		w.timerAt = d.deadline()
		w.timer = time.AfterFunc(w.timerAt-now, func() { w.Conclude(ways.Used) })
	}
	isNews := d.stage == judged && !w.isDone.Swap(true)
	outcome := d.outcome
	if isNews {
		w.stopTimer()
	}
	w.mu.Unlock()

	select {
	case w.changed <- struct{}{}:
	default:
	}
	if isNews {
		w.report(outcome)
		close(w.reported)
	}
}

// stopTimer stops the timer, if there is one. The caller holds mu.
func (w *Watcher) stopTimer() {
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}

// Decrypt switches the watcher to the layer Content, because a gateway has completed the client's TLS handshake.
func (w *Watcher) Decrypt() {
	w.follow(func(d *dialogue, now time.Duration) {
		w.stopTimer() // The end of the handshake may have looked like an answer.
		w.layer = Content
		d.decrypt(now)
	})
}

// ClientSent processes bytes from the client, which are borrowed for the call. It ignores them unless they belong
// to the layer that the watcher observes.
func (w *Watcher) ClientSent(layer Layer, b []byte) {
	w.follow(func(d *dialogue, now time.Duration) {
		if layer == w.layer && len(b) > 0 {
			w.opening.add(b)
			d.clientSent(now, b)
		}
	})
}

// ServerSent is like ClientSent for the bytes that the client gets.
func (w *Watcher) ServerSent(layer Layer, b []byte) {
	w.follow(func(d *dialogue, now time.Duration) {
		if layer == w.layer && len(b) > 0 {
			d.serverSent(now, b)
		}
	})
}

// ClientEnded records the client's close or reset.
func (w *Watcher) ClientEnded() { w.follow((*dialogue).clientEnded) }

// ServerEnded records any other end of the connection. It must be called at the latest when the connection is released.
func (w *Watcher) ServerEnded() { w.follow((*dialogue).serverEnded) }

// Conclude sets the outcome, unless the connection already has one.
func (w *Watcher) Conclude(o ways.Outcome) {
	w.follow(func(d *dialogue, _ time.Duration) { d.conclude(o) })
}

// AwaitReply waits for the outcome if the client has left, and the server's reply may still show a refusal.
// It returns early if ctx ends.
func (w *Watcher) AwaitReply(ctx context.Context) {
	w.mu.Lock()
	isOpen := w.dialogue.stage == presumed && w.dialogue.login.mayBeRefused()
	w.mu.Unlock()
	if !isOpen {
		return
	}
	select {
	case <-w.reported:
	case <-ctx.Done():
	}
}

// Program returns the client's program, or [ways.AnyProgram] until the client's first bytes have identified it.
func (w *Watcher) Program() ways.Program {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.opening.program
}

// Evidence returns what was seen of the login. It is valid once the outcome has been reported.
func (w *Watcher) Evidence() Evidence {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialogue.evidence()
}

// HasSpoken reports whether the client has sent any plaintext.
func (w *Watcher) HasSpoken() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialogue.login.kind != GreetingNone
}

// HasGivenUp reports whether the client has left after waiting for the server.
func (w *Watcher) HasGivenUp() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialogue.hasGivenUp
}

// Watch wraps a client's stream, so that the watcher sees its bytes and its end. The wrapper has no Flush method,
// so the caller must flush the original stream.
func (w *Watcher) Watch(client netstack.Stream, layer Layer) netstack.Stream {
	return &watchedStream{Stream: client, watcher: w, layer: layer}
}

type watchedStream struct {
	netstack.Stream
	watcher *Watcher
	layer   Layer
}

// TryRead implements [netstack.Stream].
func (s *watchedStream) TryRead(b []byte) (int, error) {
	n, err := s.Stream.TryRead(b)
	s.watcher.ClientSent(s.layer, b[:n])
	if err != nil && !errors.Is(err, netstack.ErrWouldBlock) {
		s.watcher.ClientEnded()
	}
	return n, err
}

// Send implements [netstack.Stream]. The watcher sees the bytes before they are sent, because it could otherwise see
// the client's response first.
func (s *watchedStream) Send(b []byte) error {
	s.watcher.ServerSent(s.layer, b)
	return s.Stream.Send(b)
}

// CloseWrite implements [netstack.Stream].
func (s *watchedStream) CloseWrite() error {
	s.watcher.follow((*dialogue).serverClosed)
	return s.Stream.CloseWrite()
}

// Parts implements [carryover.Saver].
func (s *watchedStream) Parts() []carryover.Part { return carryover.PartsOf(s.Stream) }

// Reset implements [netstack.Stream].
func (s *watchedStream) Reset() {
	s.watcher.ServerEnded()
	s.Stream.Reset()
}
