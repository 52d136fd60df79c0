package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/system"
	"sheaf/tunnel/internal/socket"
)

// After Close, the peer has closeTimeouts path timeouts, and at least
// closeTime, to read the remaining data. When the whole tunnel closes, it has
// only shutdownLinger.
const (
	closeTimeouts  = 4
	closeTime      = 3 * time.Second
	shutdownLinger = 300 * time.Millisecond
)

// Nothing can overtake bytes that have been written, so the stream and the kernel each hold about
// backlogTime of them. The rest waits in the lane's queue, where urgent packets go first.
const (
	backlogTime = 25 * time.Millisecond
	minBacklog  = 256 // Small writes never wait for one another.
	maxBacklog  = 2 * socket.MaxUnsent
)

// A tcpStream carries a lane over TCP. A separate goroutine writes from a
// buffer, because a write timeout breaks a crypto/tls connection but must leave
// a lane usable.
type tcpStream struct {
	ctx     context.Context // ctx ends when the tunnel closes.
	monitor *tcpMonitor
	tcp     *socket.TCP
	rw      net.Conn // rw is tcp, or TLS over it.

	reading sync.Mutex

	mu       sync.Mutex
	buf      []byte // buf holds up to socket.MaxUnsent bytes that wait for pump.
	sending  int    // sending counts the bytes that pump is sending.
	err      error  // err, once set, fails all writes.
	closing  bool
	waiting  bool // A writer is waiting for changed.
	deadline time.Time
	changed  chan struct{} // changed is closed and replaced to wake writers.
	work     chan struct{} // work wakes pump. Its capacity is 1.
}

func newTCPStream(ctx context.Context, m *tcpMonitor, rw net.Conn) *tcpStream {
	return &tcpStream{
		ctx:     ctx,
		monitor: m,
		tcp:     m.tcp,
		rw:      rw,
		changed: make(chan struct{}),
		work:    make(chan struct{}, 1),
	}
}

// Read implements stream. The kernel reports a reset only once, to either the
// reader or the writer. If pump got it, the reader sees an ordinary EOF, even
// through crypto/tls. Read therefore checks whether an EOF was really a reset.
func (s *tcpStream) Read(p []byte) (int, error) {
	s.reading.Lock()
	defer s.reading.Unlock()

	if s.isClosing() {
		return 0, ErrClosed
	}

	n, err := s.rw.Read(p)
	if err == io.EOF && s.wasReset() {
		err = system.ECONNRESET
	}
	return n, err
}

func (s *tcpStream) SetReadDeadline(t time.Time) error { return s.rw.SetReadDeadline(t) }

func (s *tcpStream) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = t
	s.wakeWriters()
	return nil
}

// Write hands p to pump. It blocks until the backlog is within its limit, both before and
// afterwards, so that the caller chooses its next bytes as late as possible.
func (s *tcpStream) Write(p []byte) (n int, err error) {
	limit := s.backlogLimit()
	s.mu.Lock()
	defer s.mu.Unlock()

	var timer *time.Timer
	for {
		expired := !s.deadline.IsZero() && !time.Now().Before(s.deadline)
		isHandedOver := n > 0 && n == len(p)
		switch {
		case isHandedOver && (s.err != nil || s.closing || expired): // Only the wait for the backlog is cut short.
			return n, nil
		case s.err != nil:
			return n, s.err
		case s.closing:
			return n, ErrClosed
		case expired:
			return n, os.ErrDeadlineExceeded
		}

		begun := n > 0 || len(s.buf)+s.sending <= limit
		if k := min(len(p)-n, socket.MaxUnsent-len(s.buf)); k > 0 && begun {
			s.buf = append(s.buf, p[n:n+k]...)
			n += k
			lifecycle.Signal(s.work)
		}
		if n == len(p) && len(s.buf)+s.sending <= limit {
			return n, nil
		}

		s.waiting = true
		var expiry <-chan time.Time
		if !s.deadline.IsZero() {
			if timer == nil {
				timer = time.NewTimer(time.Until(s.deadline))
				defer timer.Stop()
			} else {
				timer.Reset(time.Until(s.deadline))
			}
			expiry = timer.C
		}

		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-expiry:
		}
		s.mu.Lock()
	}
}

func (s *tcpStream) wakeWriters() {
	close(s.changed)
	s.changed = make(chan struct{})
	s.waiting = false
}

// pump sends the buffered data until the stream is closed or fails.
func (s *tcpStream) pump() {
	var out []byte
	for range s.work {
		s.mu.Lock()
		out, s.buf = s.buf, out[:0]
		s.sending = len(out)
		closing := s.closing
		err := s.err
		s.wakeWriters()
		s.mu.Unlock()

		if err != nil {
			return
		}
		if closing {
			stop := context.AfterFunc(s.ctx, func() { s.tcp.SetDeadline(time.Now().Add(shutdownLinger)) })
			defer stop()
		}

		if len(out) > 0 {
			s.monitor.writing()
			if err := s.send(out, closing); err != nil {
				s.stop(err)
				if closing {
					s.tcp.Reset()
				}
				return
			}
		}

		if closing {
			s.finish()
			return
		}
	}
}

// send writes b. Unless the stream is closing, it then waits until the kernel has sent nearly all.
func (s *tcpStream) send(b []byte, closing bool) error {
	_, err := s.rw.Write(b)
	if err == nil && !closing {
		err = s.tcp.AwaitSent(max(s.backlogLimit(), socket.MaxSegment))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.sending = 0
	if s.waiting {
		s.wakeWriters()
	}
	return err
}

// backlogLimit returns how many bytes the path carries in backlogTime.
func (s *tcpStream) backlogLimit() int {
	pace := s.monitor.path().Pace
	if pace == 0 {
		return maxBacklog
	}
	return min(max(pace/int(time.Second/backlogTime), minBacklog), maxBacklog)
}

// finish half-closes the connection and drains it, so that the peer can read
// the remaining data. Closing a socket with unread input would send a reset.
func (s *tcpStream) finish() {
	s.setDrainDeadline()
	if tc, ok := s.rw.(*tls.Conn); ok {
		tc.CloseWrite()
	}
	s.tcp.CloseWrite()

	io.Copy(io.Discard, s.tcp)
	s.stop(ErrClosed)
	s.tcp.Close()
}

// setDrainDeadline waits until a blocked Read has noticed the deadline that Close
// has set, and puts a later one in its place.
func (s *tcpStream) setDrainDeadline() {
	s.reading.Lock()
	defer s.reading.Unlock()

	wait := s.lingerTime()
	if s.ctx.Err() != nil {
		wait = shutdownLinger
	}
	s.tcp.SetReadDeadline(time.Now().Add(wait))
}

func (s *tcpStream) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing
}

// stop makes Write fail with err.
func (s *tcpStream) stop(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.err == nil {
		s.err = err
	}
	s.wakeWriters()
	lifecycle.Signal(s.work)
}

// close makes pump send the remaining data and close the connection. TCP cannot
// carry the reason.
func (s *tcpStream) close(Reason) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.closing = true
	s.tcp.SetReadDeadline(time.Now()) // This unblocks Read.
	s.tcp.SetWriteDeadline(time.Now().Add(s.lingerTime()))
	s.wakeWriters()
	lifecycle.Signal(s.work)
	return nil
}

// stopped implements stream. TCP carries no reason.
func (s *tcpStream) stopped() Reason { return ReasonClosed }

// hasCloseNotify reports whether the io.EOF of Read was TLS's closing alert, and not just the end of the connection.
func (s *tcpStream) hasCloseNotify() bool { return !s.tcp.HasReadEOF() }

// abort resets the connection, and TCP cannot carry the reason. At a restart, the reset comes only if a graceful close
// takes too long.
func (s *tcpStream) abort(why Reason) {
	if why == ReasonRestarting {
		s.close(why)
		time.AfterFunc(shutdownLinger, func() { s.abort(ReasonShutdown) })
		return
	}

	s.stop(net.ErrClosed)
	s.tcp.Reset()
}

// isReset reports whether err means that the other end aborted the connection.
func isReset(err error) bool {
	return errors.Is(err, system.ECONNRESET) || errors.Is(err, system.EPIPE) || errors.Is(err, io.ErrUnexpectedEOF)
}

func (s *tcpStream) lingerTime() time.Duration {
	return max(closeTime, closeTimeouts*s.monitor.path().Timeout())
}

// wasReset reports whether the connection has ended in both directions. Without kernel
// statistics it relies on the writer's error.
func (s *tcpStream) wasReset() bool {
	if info, ok := s.tcp.Info(); ok {
		return info.Closed
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err != nil
}
