package relay

import (
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A unixListener keeps its socket file through a pause, so that the file's mode, owner and bind mounts stay.
//
// It refuses clients until it is first resumed. A Unix socket cannot stop listening and start again, so in later
// pauses it accepts clients and closes them at once.
type unixListener struct {
	*net.UnixListener
	file      os.FileInfo // file is nil for an abstract socket.
	arrivals  chan net.Conn
	starting  sync.Once
	accepting sync.WaitGroup

	mu     sync.Mutex
	paused chan struct{} // paused is closed during a pause.
}

// ListenUnix binds a Unix socket for a [Listener].
func ListenUnix(path string) (net.Listener, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close()
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return nil, &net.OpError{
			Op:   "listen",
			Net:  "unix",
			Addr: &net.UnixAddr{Name: path, Net: "unix"},
			Err:  os.NewSyscallError("bind", err),
		}
	}
	l := &unixListener{arrivals: make(chan net.Conn), paused: make(chan struct{})}
	if !strings.HasPrefix(path, "@") {
		if l.file, err = os.Lstat(path); err != nil {
			return nil, err
		}
	}
	bound, err := net.FileListener(socket)
	if err != nil {
		return nil, err
	}
	l.UnixListener = bound.(*net.UnixListener)
	return l, nil
}

// hasLostFile reports whether another program has removed or replaced the socket file.
func (l *unixListener) hasLostFile() bool {
	if l.file == nil {
		return false
	}
	now, err := os.Lstat(l.Addr().String())
	return errors.Is(err, os.ErrNotExist) || (err == nil && !os.SameFile(l.file, now))
}

func (l *unixListener) resume() error {
	if err := onSocket(l, func(fd int) error { return unix.Listen(fd, backlog) }); err != nil {
		return err
	}
	l.mu.Lock()
	l.paused = make(chan struct{})
	l.mu.Unlock()
	l.starting.Do(func() { l.accepting.Go(l.dispatch) })
	return nil
}

func (l *unixListener) pause() {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.paused:
	default:
		close(l.paused)
	}
}

func (l *unixListener) whenPaused() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.paused
}

// dispatch passes each client to Accept or closes it, until the listener is closed.
func (l *unixListener) dispatch() {
	for {
		c, err := l.UnixListener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(AcceptPause)
			continue
		}
		select {
		case l.arrivals <- c:
		case <-l.whenPaused():
			c.Close()
		}
	}
}

// Accept implements net.Listener.
func (l *unixListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrivals:
		return c, nil
	case <-l.whenPaused():
		return nil, ErrPaused
	}
}

// Close implements net.Listener. It removes the socket file if that is still its own.
func (l *unixListener) Close() error {
	l.pause()
	l.SetUnlinkOnClose(!l.hasLostFile())
	err := l.UnixListener.Close()
	l.accepting.Wait()
	return err
}
