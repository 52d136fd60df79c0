//go:build linux

package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/system"
)

// guestSuffix is appended to the gateway's socket path to form the default path of the guest's socket.
const guestSuffix = ".guest"

// probeInterval is how often Read checks that the guest's socket still exists. Each check costs five system calls.
const probeInterval = time.Second

// A Dgram is a Link to QEMU's -netdev dgram on Unix sockets. Each datagram is one frame.
//
// The gateway owns one socket (QEMU's remote.path) and the guest owns another (local.path). The gateway finds the
// guest's socket at Config.Guest, by default Config.Path + ".guest", as soon as it exists. It learns any other
// path from the source of the guest's datagrams, but then a restarted gateway cannot reach the guest until the
// guest sends. The guest's path must be absolute, and writable by the gateway.
//
// Datagram sockets do not signal a disconnect. The link is up from the guest's first datagram, or from the
// discovery of its socket, until no process has that socket open. Write notices this immediately, and Read checks
// once a second. A new socket at the same path counts as a new guest. While the link is up, datagrams from other
// sockets are counted as invalid. So are datagrams from sockets without a path, which cannot be answered.
//
// The kernel queues net.unix.max_dgram_qlen datagrams per socket, 10 by default, and then blocks the sender. QEMU
// and the gateway then wake up for every tenth frame. A higher value helps, but applies only to sockets created
// afterwards.
type Dgram struct {
	statusTracker
	config Config
	conn   *net.UnixConn // bound to Config.Path, and used only for receiving
	raw    syscall.RawConn
	file   os.FileInfo // identifies the socket file at Config.Path
	in     *messages   // used only by Read
	out    *messages   // used only by Write

	mu     sync.Mutex // guards the fields below
	guest  *guestSocket
	closed bool
}

// A guestSocket is a sending socket that is connected to the guest's socket, together with the identity of the
// guest's socket file. A connected socket is cheaper per frame than addressing by path, and EPOLLOUT on it shows
// when the guest has room. The gateway's receiving socket stays unconnected, because a restarted guest could not
// otherwise send to it.
type guestSocket struct {
	path string
	file os.FileInfo
	conn *net.UnixConn
	raw  syscall.RawConn
}

// OpenDgram returns a Dgram. Config.Dial must be false, since Config.Guest locates the guest's socket. It returns
// the same errors as [Listen].
func OpenDgram(c Config) (*Dgram, error) {
	if c.Dial {
		return nil, fmt.Errorf("dgram: %w: this port type cannot dial", ErrPath)
	}
	if c.Guest == "" && len(c.Path)+len(guestSuffix) <= maxPath {
		c.Guest = c.Path + guestSuffix
	} else if err := checkPath(c.Guest); c.Guest != "" && err != nil {
		return nil, fmt.Errorf("dgram: the guest's %w", err)
	}
	conn, err := listenPacket(c.Path)
	if err != nil {
		return nil, fmt.Errorf("dgram: %w", err)
	}
	d := &Dgram{
		config: c,
		conn:   conn,
		in:     newMessages(unix.SYS_RECVMMSG, batchSize),
		out:    newMessages(unix.SYS_SENDMMSG, batchSize),
	}
	_ = conn.SetReadDeadline(time.Now()) // Make the first Read probe for the guest.
	if d.raw, err = conn.SyscallConn(); err == nil {
		d.file, err = os.Lstat(c.Path)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("dgram: %w", err)
	}
	return d, nil
}

// BatchSize implements Link.
func (d *Dgram) BatchSize() int { return batchSize }

// Read implements Link. It receives up to BatchSize datagrams with one system call.
func (d *Dgram) Read(bufs [][]byte, sizes []int) (int, error) {
	defer d.in.clear()
	for {
		d.in.clear()
		for _, b := range bufs[:min(len(bufs), batchSize)] {
			d.in.add(b[:MaxFrame])
		}
		n, err := d.in.transfer(d.raw.Read)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			d.probe()
		case d.isClosed():
			return 0, d.closedError()
		case err != nil:
			time.Sleep(redial) // The host is probably out of memory.
		}
		n = d.filter(bufs, sizes, n)
		if n > 0 {
			d.received.Add(uint64(n))
			return n, nil
		}
	}
}

// filter moves the guest's valid frames among the first n datagrams to the start of bufs, and returns their
// number.
func (d *Dgram) filter(bufs [][]byte, sizes []int, n int) (kept int) {
	for i := range n {
		size, whole := d.in.size(i)
		if !whole || size < MinFrame || !d.isGuest(d.in.name(i)) {
			d.invalid.Add(1)
			continue
		}
		if kept < i {
			copy(bufs[kept], bufs[i][:size])
		}
		sizes[kept] = size
		kept++
	}
	return kept
}

// isGuest reports whether path is the guest's socket. If there is no live guest, it adopts path as the new one.
func (d *Dgram) isGuest(path []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.guest != nil && d.guest.path == string(path) {
		return true
	}
	if len(path) == 0 || d.closed {
		return false
	}
	if d.guest != nil && !d.guest.gone() {
		return false
	}
	return d.attach(string(path))
}

// attach replaces the current guest with the socket at path. It returns false if that socket is unreachable. The
// caller must hold d.mu.
func (d *Dgram) attach(path string) bool {
	d.detach()
	guest, err := dialGuest(path)
	if err != nil {
		if !isGone(err) {
			d.down(fmt.Sprintf("the guest's socket: %v", err))
		}
		return false
	}
	d.guest = guest
	d.up()
	return true
}

// detach disconnects the current guest, if any. The caller must hold d.mu.
func (d *Dgram) detach() {
	if d.guest == nil {
		return
	}
	d.guest.conn.Close()
	d.guest = nil
	d.down("")
}

// probe looks for a guest if there is none, or checks that the current guest's socket is still alive. It also
// schedules the next probe.
func (d *Dgram) probe() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return
	}
	_ = d.conn.SetReadDeadline(time.Now().Add(probeInterval))
	if d.guest == nil {
		if d.config.Guest != "" {
			d.attach(d.config.Guest)
		}
		return
	}
	if d.guest.gone() {
		d.attach(d.guest.path)
	}
}

// dialGuest connects to the socket at path. It fails if no process has that socket open.
func dialGuest(path string) (*guestSocket, error) {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	c := &guestSocket{path: path, conn: conn}
	if c.raw, err = conn.SyscallConn(); err == nil {
		c.file, err = os.Stat(path)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// gone reports whether the guest's socket has been closed or replaced. It compares modification times too, because
// a new file can reuse the inode number of a deleted one.
func (c *guestSocket) gone() bool {
	info, err := os.Stat(c.path)
	return err != nil || !os.SameFile(info, c.file) || !info.ModTime().Equal(c.file.ModTime()) ||
		errors.Is(system.ProbeSocket(c.path), unix.ECONNREFUSED)
}

// isGone reports whether err means that the remote socket is closed or missing.
func isGone(err error) bool {
	return errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, os.ErrNotExist)
}

// Write implements Link. It sends up to BatchSize frames with one system call.
func (d *Dgram) Write(frames [][]byte) error {
	defer d.out.clear()
	for len(frames) > 0 {
		guest := d.current()
		if guest == nil {
			break
		}
		d.out.clear()
		for _, f := range frames[:min(len(frames), batchSize)] {
			if !isFrame(f) {
				break
			}
			d.out.add(f)
		}
		if d.out.count == 0 {
			d.dropped.Add(1)
			frames = frames[1:]
			continue
		}
		n, err := d.out.transfer(guest.raw.Write)
		d.sent.Add(uint64(n))
		frames = frames[n:]
		switch {
		case err == nil:
		case errors.Is(err, unix.EMSGSIZE) || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM):
			// The frame is too large for this host's socket buffers. Drop it, but keep the guest.
			d.dropped.Add(1)
			frames = frames[1:]
		default:
			d.writeFailed(guest)
		}
	}
	d.dropped.Add(uint64(len(frames)))
	if d.isClosed() {
		return d.closedError()
	}
	return nil
}

// current returns the connected guest, or nil.
func (d *Dgram) current() *guestSocket {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.guest
}

// writeFailed disconnects guest after a failed send. If a socket is open at the same path again, it is attached as
// a new guest.
func (d *Dgram) writeFailed(guest *guestSocket) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.guest == guest {
		d.attach(guest.path)
	}
}

func (d *Dgram) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// Close implements Link.
func (d *Dgram) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	d.closed = true
	d.detach()
	// Remove the file before closing the socket. Afterwards, another process could already have replaced it as
	// stale.
	if info, err := os.Lstat(d.config.Path); err == nil && os.SameFile(info, d.file) {
		_ = os.Remove(d.config.Path)
	}
	return d.conn.Close()
}

func (d *Dgram) closedError() error { return fmt.Errorf("%s: %w", d.config.Path, os.ErrClosed) }
