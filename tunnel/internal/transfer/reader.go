package transfer

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/datagram"
)

// A reader runs a receiver, and sends its receipts.
//
// Read waits in the QUIC stream, and a chunk interrupts that with a deadline in the past. A
// goroutine in between would cost every small frame a context switch.
type reader struct {
	cfg    *Config
	began  time.Time
	offset atomic.Int64 // offset mirrors in.read.

	mu          sync.Mutex
	in          receiver
	deadline    time.Time
	blocked     bool // Read is in the QUIC stream.
	interrupted bool // The stream's deadline is not the caller's.
	stopped     bool

	timer     *time.Timer
	scheduled bool
	answered  time.Time // answered is when the last receipt was sent.
	receipts  int64
	cipher    *datagram.Cipher
}

func (r *reader) init(cfg *Config) {
	r.cfg = cfg
	r.began = time.Now()
	r.cipher = datagram.NewCipher(cfg.Session, receiptLabel, receiptPhaseBits, cfg.Initiator)
}

// Read returns the QUIC stream's errors and [ErrProtocol].
func (r *reader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(p) > 0 {
		if n := r.in.take(p); n > 0 {
			r.offset.Store(r.in.read)
			r.schedule()
			return n, nil
		}
		r.schedule()
		r.blocked = true
		r.mu.Unlock()
		n, err := r.cfg.Stream.Read(p)
		r.mu.Lock()
		r.blocked = false
		if r.interrupted {
			r.interrupted = false
			_ = r.cfg.Stream.SetReadDeadline(r.deadline)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				err = nil
			}
		}
		if err := r.in.addRecords(p[:n]); err != nil {
			return 0, err
		}
		if err != nil && !r.in.readable() { // The stream will repeat its error.
			return 0, err
		}
	}
	return 0, nil
}

// SetReadDeadline sets the deadline for reads that have to wait.
func (r *reader) SetReadDeadline(t time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deadline = t
	if r.interrupted {
		return nil
	}
	return r.cfg.Stream.SetReadDeadline(t)
}

func (r *reader) addChunk(offset int64, b []byte) Kind {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped || !r.in.addChunk(time.Now(), offset, b) {
		return Repeated
	}
	r.announce()
	return Data
}

// announce wakes Read for new chunks, and schedules their receipt. The caller holds mu.
func (r *reader) announce() {
	if r.blocked && !r.interrupted && r.in.readable() {
		r.interrupted = true
		_ = r.cfg.Stream.SetReadDeadline(r.began)
	}
	r.schedule()
}

func (r *reader) hasGap() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.in.held
	return len(held) > 0 && held[len(held)-1].from > r.in.read
}

// schedule starts the timer if a receipt is owed. The caller holds mu.
func (r *reader) schedule() {
	isTimerRight := r.scheduled && !r.in.probed
	if !r.in.owed || r.stopped || isTimerRight {
		return
	}
	path, _ := r.cfg.Path.Estimates()
	if r.in.probed {
		// The writer's timeout has expired, so this end's recent round trips may be longer than the writer's.
		path = congestion.Path{RTT: path.MinRTT, MinRTT: path.MinRTT}
	}
	if r.scheduled && !r.timer.Stop() {
		return // The receipt is about to be sent.
	}
	wait := max(time.Until(r.answered.Add(path.ReceiptInterval())), 0)
	r.scheduled = true
	if r.timer == nil {
		r.timer = time.AfterFunc(wait, r.answer)
	} else {
		r.timer.Reset(wait)
	}
}

// answer sends a receipt.
func (r *reader) answer() {
	r.mu.Lock()
	now := time.Now()
	r.scheduled = false
	r.answered = now
	r.receipts++
	packet := appendHeader(make([]byte, 0, 64), firstType|receiptBit|r.cfg.Class, r.receipts)
	packet = appendReceipt(packet, r.in.receipt(now, uint16(now.Sub(r.began)/clockUnit)))
	packet, err := r.cipher.Seal(packet[:headerLen], packet[:headerLen], packet[headerLen:], uint64(r.receipts))
	r.mu.Unlock()
	if err == nil {
		r.cfg.Send(packet, Receipt)
	}
}

func (r *reader) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.timer != nil {
		r.timer.Stop()
	}
	r.in.held = nil
	r.in.data.release(r.in.read, true)
}
