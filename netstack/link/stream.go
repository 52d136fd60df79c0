package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"sheaf/internal/base/system"
)

const (
	// stagedSize is the most that Write gathers for one system call. It must hold the longest frame, and stays
	// below the default send buffer of a Unix socket, 208 KiB (net.core.wmem_default).
	stagedSize = 128 << 10

	// redial is the minimum interval between attempts to dial a hypervisor. It is also the pause after accept
	// fails, for example for lack of descriptors. It reconnects a guest quickly, while an idle port costs only two
	// system calls per interval.
	redial = 200 * time.Millisecond

	// These are the bounds of the exponential backoff after a fault, as for a vhost-user port. QEMU connects again at
	// once, and logs each attempt.
	minBackoff = 20 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// A Stream is a Link to QEMU's -netdev stream on a Unix socket. Each frame is preceded by its length as 4
// big-endian bytes.
//
// The link is up while a guest is connected. Read accepts the connections and serves one at a time. A second guest
// waits until the first has disconnected and all its data has been read. A restarting hypervisor is therefore not
// rejected because of its old connection, and the destination of a migration takes over from the source.
//
// A length of 0 or above QEMU's buffer size (69,632) is a fault. Framing is then lost, so the connection is
// closed. A partial frame at the end of a connection is dropped, and is not a fault.
type Stream struct {
	statusTracker
	config    Config
	listener  *net.UnixListener // nil if the gateway dials
	viaHelper bool              // whether connections come from a passt helper, which passes the guest's socket
	done      chan struct{}     // closed by Close
	in        *splitter         // used only by Read
	dialed    time.Time         // the time of the last dial; used only by Read
	backoff   time.Duration     // the last pause after a fault, or zero if a frame has arrived since; used only by Read
	out       []byte            // used only by Write

	mu       sync.Mutex    // guards the fields below
	guest    *net.UnixConn // the current connection, or nil
	helper   *net.UnixConn // the passt helper's connection, kept open for as long as guest
	writable bool          // whether guest still accepts frames
	closed   bool
}

// OpenStream returns a Stream that listens immediately or, with Config.Dial, starts dialling at the first Read. It
// returns the same errors as [Listen].
func OpenStream(c Config) (*Stream, error) {
	s := &Stream{config: c, done: make(chan struct{}), in: newSplitter(), out: make([]byte, 0, stagedSize)}
	var err error
	if c.Dial {
		err = checkPath(c.Path)
	} else {
		s.listener, err = Listen(c.Path)
	}
	if err != nil {
		return nil, fmt.Errorf("stream: %w", err)
	}
	return s, nil
}

// BatchSize implements Link.
func (s *Stream) BatchSize() int { return batchSize }

// Read implements Link. One system call fetches all available data, which may be enough for several calls to Read.
func (s *Stream) Read(bufs [][]byte, sizes []int) (int, error) {
	for {
		n, fault := s.split(bufs, sizes)
		if n > 0 {
			s.backoff = 0
			s.received.Add(uint64(n))
			return n, nil
		}
		guest, err := s.awaitGuest()
		if err != nil {
			return 0, err
		}
		if fault == nil {
			n, err = guest.Read(s.in.room())
			s.in.filled(n)
		}
		if fault != nil || err != nil {
			s.detach(guest, fault)
		}
		if fault != nil {
			s.backOff()
		}
	}
}

// split copies complete frames from the read buffer to bufs. An error means that the guest sent an invalid length.
func (s *Stream) split(bufs [][]byte, sizes []int) (n int, err error) {
	before := s.in.invalid
	for n < len(bufs) {
		var frame []byte
		frame, err = s.in.next()
		if frame == nil {
			break
		}
		sizes[n] = copy(bufs[n], frame)
		n++
	}
	if left := s.in.invalid - before; left > 0 {
		s.invalid.Add(left)
	}
	return n, err
}

// awaitGuest returns the current connection, and waits for one if there is none.
func (s *Stream) awaitGuest() (*net.UnixConn, error) {
	for {
		s.mu.Lock()
		guest := s.guest
		closed := s.closed
		s.mu.Unlock()
		switch {
		case closed:
			return nil, s.closedError()
		case guest != nil:
			return guest, nil
		}
		guest, err := s.connect()
		var helper *net.UnixConn
		if err == nil && s.viaHelper {
			guest, helper, err = receiveGuest(guest)
			// A connection without a byte only tests whether the socket is in use.
			if err != nil && !errors.Is(err, io.EOF) {
				s.down(fmt.Sprintf("this port expects the passt helper: %v", err))
				s.backOff()
			}
		}
		if err == nil {
			s.attach(guest, helper)
		}
	}
}

// connect makes one attempt to accept or dial a connection. It pauses as needed, so that the caller can retry in a
// loop.
func (s *Stream) connect() (*net.UnixConn, error) {
	if s.listener != nil {
		c, err := s.listener.AcceptUnix()
		if err != nil {
			s.pause(redial)
		}
		return c, err
	}
	s.pause(time.Until(s.dialed.Add(redial)))
	s.dialed = time.Now()
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: s.config.Path, Net: "unix"})
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, system.ECONNREFUSED) {
		s.down(err.Error()) // A missing or refusing socket is normal, but any other error is a fault.
	}
	return c, err
}

// backOff delays the next connection after a fault.
func (s *Stream) backOff() {
	s.backoff = min(max(2*s.backoff, minBackoff), maxBackoff)
	s.pause(s.backoff)
}

// pause waits for d, or until Close.
func (s *Stream) pause(d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-s.done:
	case <-time.After(d):
	}
}

// attach makes guest the current connection and marks the link as up.
func (s *Stream) attach(guest, helper *net.UnixConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		closeAll(guest, helper)
		return
	}
	s.guest = guest
	s.helper = helper
	s.writable = true
	s.up()
}

// closeAll closes the connections that are not nil.
func closeAll(connections ...*net.UnixConn) {
	for _, c := range connections {
		if c != nil {
			c.Close()
		}
	}
}

// detach closes the connection to guest, discards its buffered input and marks the link as down. fault may be nil.
func (s *Stream) detach(guest *net.UnixConn, fault error) {
	s.in.reset()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	closeAll(guest, s.helper)
	s.guest = nil
	s.helper = nil
	s.writable = false
	if fault != nil {
		s.down(fault.Error())
	} else {
		s.down("")
	}
}

// Write implements Link. It gathers up to stagedSize bytes of frames for each system call.
func (s *Stream) Write(frames [][]byte) error {
	s.mu.Lock()
	guest := s.guest
	if !s.writable {
		guest = nil
	}
	s.mu.Unlock()
	for guest != nil && len(frames) > 0 {
		staged, n := stage(s.out[:0], frames)
		s.out = staged
		written, err := guest.Write(staged)
		sent := countWritten(frames[:n], written)
		s.sent.Add(uint64(sent))
		s.dropped.Add(uint64(n - sent))
		frames = frames[n:]
		if err != nil {
			s.writeFailed(guest)
			guest = nil
		}
	}
	s.dropped.Add(uint64(len(frames)))
	select {
	case <-s.done:
		return s.closedError()
	default:
		return nil
	}
}

// stage appends length-prefixed frames to dst until its capacity is reached, and skips frames of invalid size. It
// returns dst and the number of frames consumed.
func stage(dst []byte, frames [][]byte) ([]byte, int) {
	for i, f := range frames {
		if !isFrame(f) {
			continue
		}
		if len(dst)+lengthSize+len(f) > cap(dst) {
			return dst, i
		}
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(f)))
		dst = append(dst, f...)
	}
	return dst, len(frames)
}

// countWritten returns how many frames lie entirely within the first written bytes of the buffer that stage built
// from them.
func countWritten(frames [][]byte, written int) (n int) {
	for _, f := range frames {
		if !isFrame(f) {
			continue
		}
		written -= lengthSize + len(f)
		if written < 0 {
			break
		}
		n++
	}
	return n
}

func isFrame(f []byte) bool { return len(f) >= MinFrame && len(f) <= MaxFrame }

// writeFailed stops sending to guest and shuts its socket down. Read still returns the frames that the guest has
// already sent.
func (s *Stream) writeFailed(guest *net.UnixConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guest != guest {
		return
	}
	s.writable = false
	s.down("")
	_ = guest.CloseWrite()
	_ = guest.CloseRead()
}

// Close implements Link.
func (s *Stream) Close() error {
	s.mu.Lock()
	guest := s.guest
	helper := s.helper
	closed := s.closed
	s.guest = nil
	s.helper = nil
	s.writable = false
	s.closed = true
	s.mu.Unlock()
	if closed {
		return nil
	}
	close(s.done)
	s.down("")
	closeAll(guest, helper)
	if s.listener == nil {
		return nil
	}
	return s.listener.Close()
}

func (s *Stream) closedError() error { return fmt.Errorf("%s: %w", s.config.Path, os.ErrClosed) }
