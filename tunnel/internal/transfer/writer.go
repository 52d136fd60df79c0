package transfer

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
)

const (
	// A write is part of a transfer if it brings the bytes in flight above
	// transferFlight, or above QUIC's congestion window. Below that, QUIC's
	// acknowledgements are few and often piggybacked.
	transferFlight = 8 * socket.MaxPayload
	// smallWrite is the largest write that never starts a transfer.
	smallWrite = socket.MaxPayload / 2
	// maxRecord is the most that the QUIC stream is given at once.
	maxRecord = 16 << 10
)

// A batch holds the datagrams of one system call.
type batch = [socket.MaxBatch * socket.MaxPayload]byte

var freeBatches = sync.Pool{New: func() any { return new(batch) }}

// A writer runs a sender. Write sends what it can, and a timer sends the rest.
type writer struct {
	cfg     *Config
	changed chan struct{} // changed wakes Write.
	sendMu  sync.Mutex    // sendMu keeps datagrams in order. It is taken before mu.

	mu       sync.Mutex // mu is never held during a call that can block.
	out      sender
	cipher   *datagram.Cipher
	timer    *time.Timer
	deadline time.Time
	writing  bool   // Write is in the QUIC stream, with the start of out.records.
	err      error  // err ends all writes.
	finish   func() // finish is called when out.records is empty.
}

func (w *writer) init(cfg *Config) {
	w.cfg = cfg
	w.changed = make(chan struct{}, 1)
	w.out = sender{path: cfg.Path, headers: cfg.Headers}
	w.cipher = datagram.NewCipher(cfg.Session, chunkLabel, chunkPhaseBits, cfg.Initiator)
}

// Write returns when p, which is borrowed until then, has been sent. If the deadline passes first,
// the n bytes that it has accepted are still delivered.
func (w *writer) Write(p []byte) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var starved time.Time // starved is when the flow-control credit ran out.
	for err == nil {
		now := time.Now()
		switch {
		case w.err != nil:
			return n, w.err
		case !w.deadline.IsZero() && !now.Before(w.deadline):
			err = os.ErrDeadlineExceeded
		case len(w.out.records) > 0:
			err = w.writeRecords()
		case w.out.waiting > 0:
			w.wait(time.Time{})
		case n == len(p):
			return n, nil
		default:
			n += w.accept(now, p[n:], &starved)
		}
	}
	w.schedule()
	if n == len(p) && errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	return n, err
}

// accept gives the start of p to the sender and returns its length, or waits for room. The caller
// holds mu.
func (w *writer) accept(now time.Time, p []byte, starved *time.Time) int {
	path, quicWindow := w.cfg.Path.Estimates()
	asRecord, asChunks := w.out.room()
	usable := !w.cfg.StreamOnly && path.Pace > 0 && !now.Before(w.out.paused)
	bulky := len(p) > smallWrite || len(w.out.chunks) > 0
	// QUIC sends at least two packets in a round trip, so only chunks can keep to a smaller window or to
	// a policer's rate.
	exceedsQUIC := path.InFlight+len(p) > min(quicWindow, transferFlight) ||
		path.Window < socket.MaxPayload || path.Policed
	transfer := usable && bulky && exceedsQUIC
	if transfer && asChunks > 0 {
		n := int(min(int64(len(p)), asChunks))
		w.out.addChunks(now, p[:n])
		w.mu.Unlock()
		w.send()
		w.mu.Lock()
		return n
	}
	if starved.IsZero() {
		*starved = now
	}
	// The receipt with more credit may have been lost, so a record asks for another after a while.
	if until := starved.Add(path.Timeout()); transfer && now.Before(until) {
		w.wait(until)
		return 0
	}
	if asRecord <= 0 || len(w.out.chunks) == maxChunks {
		w.wait(time.Time{})
		return 0
	}
	n := int(min(int64(len(p)), asRecord, maxRecord))
	w.out.addRecord(p[:n], transfer)
	return n
}

// wait releases mu until the sender changes, the deadline passes, or the given time if that is set.
func (w *writer) wait(until time.Time) {
	if until.IsZero() || (!w.deadline.IsZero() && w.deadline.Before(until)) {
		until = w.deadline
	}
	var expired <-chan time.Time
	if !until.IsZero() {
		expired = time.After(time.Until(until))
	}
	w.mu.Unlock()
	defer w.mu.Lock()
	select {
	case <-w.changed:
	case <-expired:
	}
}

func (w *writer) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// writeRecords releases mu while the QUIC stream takes records.
func (w *writer) writeRecords() error {
	records := w.out.records
	w.writing = true
	w.mu.Unlock()
	n, err := w.cfg.Stream.Write(records)
	w.mu.Lock()
	w.writing = false
	w.out.wrote(n)
	if w.finish != nil {
		w.offerRecords()
		w.schedule()
	}
	return err
}

// offerRecords gives the QUIC stream what it takes without waiting. The caller holds mu.
func (w *writer) offerRecords() {
	if w.writing {
		return
	}
	for len(w.out.records) > 0 {
		n := min(len(w.out.records), maxRecord)
		if err := w.cfg.Stream.TryWriteAll(w.out.records[:n]); errors.Is(err, quic.ErrWouldBlock) {
			return
		} else if err != nil {
			w.fail(err)
			return
		}
		w.out.wrote(n)
	}
	if w.finish != nil {
		w.finish()
		w.finish = nil
	}
}

// SetWriteDeadline ends writes at t.
func (w *writer) SetWriteDeadline(t time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return nil
	}
	w.deadline = t
	w.wake()
	return w.cfg.Stream.SetWriteDeadline(t)
}

// send does everything that is due, and sets the timer.
func (w *writer) send() {
	w.sendMu.Lock()
	defer w.sendMu.Unlock()
	buf := freeBatches.Get().(*batch)
	defer freeBatches.Put(buf)
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		now := time.Now()
		path, _ := w.cfg.Path.Estimates()
		if len(w.out.chunks) > 0 && !now.Before(w.out.expiry(path)) {
			w.out.expire(now)
		}
		w.out.sendNotice(now, path)
		w.offerRecords()
		datagrams, kind := w.seal(buf[:0], now, path)
		if len(datagrams) == 0 {
			break
		}
		w.mu.Unlock()
		w.cfg.Send(datagrams, kind)
		w.mu.Lock()
	}
	w.schedule()
	if w.out.waiting == 0 {
		w.wake()
	}
}

// seal appends the encrypted datagrams that are due, up to the limit of one
// system call. A retransmission is sent alone. The caller holds mu.
func (w *writer) seal(dst []byte, now time.Time, path congestion.Path) ([]byte, Kind) {
	for len(dst) < cap(dst) && len(dst)%socket.MaxPayload == 0 {
		chunk, again, ok := w.out.nextChunk(now, path)
		if !ok {
			break
		}
		start := len(dst)
		dst = w.out.data.appendSpan(appendHeader(dst, firstType|w.cfg.Class, chunk.from), chunk)
		body := start + headerLen
		sealed, err := w.cipher.Seal(dst[:body], dst[start:body], dst[body:], uint64(chunk.from))
		if err != nil {
			w.fail(err)
			return nil, Invalid
		}
		dst = sealed
		if again {
			return dst, Repeated // Lost chunks precede new ones, so it is the first.
		}
	}
	return dst, Data
}

// schedule sets the timer for the next call of send. The caller holds mu.
func (w *writer) schedule() {
	var wait time.Duration
	path, _ := w.cfg.Path.Estimates()
	switch {
	case w.out.ready(path):
		wait = time.Until(w.out.paced) - burstTime/2
	case len(w.out.chunks) > 0:
		wait = time.Until(w.out.expiry(path))
	case len(w.out.records) > 0:
		wait = path.Timeout()
	default:
		if w.timer != nil {
			w.timer.Stop()
		}
		return
	}
	if at, ok := w.out.notice.dueAt(w.out.chunks, path); ok {
		wait = min(wait, time.Until(at))
	}
	if w.timer == nil {
		w.timer = time.AfterFunc(wait, w.send)
	} else {
		w.timer.Reset(wait)
	}
}

func (w *writer) receive(r receipt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	path, _ := w.cfg.Path.Estimates()
	w.out.receive(time.Now(), r, path)
	w.schedule()
	w.wake()
}

func (w *writer) isRepairing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.isRepairing()
}

func (w *writer) close(finish func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = net.ErrClosed
	w.finish = finish
	_ = w.cfg.Stream.SetWriteDeadline(time.Now()) // This unblocks Write.
	w.out.repair(time.Now(), len(w.out.chunks))
	w.offerRecords()
	w.schedule()
	w.wake()
}

func (w *writer) abort() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail(net.ErrClosed)
}

// fail drops everything. The caller holds mu.
func (w *writer) fail(err error) {
	w.out.abandon(time.Now())
	w.err = err
	w.finish = nil
	w.schedule()
	w.wake()
}
