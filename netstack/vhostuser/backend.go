//go:build linux

package vhostuser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/netstack/link"
)

// These are the bounds of the exponential backoff after a failed dial or a failed session with a front end.
// maxPause lets a port recover well within its target of 2 seconds. minPause limits the cost of a hypervisor that
// fails repeatedly.
const (
	minPause = 20 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// Logging is rate-limited, because front ends and guests can cause events as often as they like. Status always
// shows the latest state.
const (
	logEvery = time.Second // the average interval between messages
	logBurst = 20          // enough for the start of a guest or a gateway
)

// A Config specifies the socket on which a Backend serves its device.
type Config struct {
	Path string       // the path of the Unix socket
	Dial bool         // whether the hypervisor listens at Path and the gateway dials it
	Log  *slog.Logger // may be nil
}

// A Backend serves a Device to one front end at a time.
type Backend struct {
	config   Config
	device   Device
	log      *slog.Logger
	logging  *rate.Limiter
	listener *net.UnixListener // nil if Config.Dial is set
	closing  chan struct{}
	done     chan struct{}
	once     sync.Once

	mu     sync.Mutex
	conn   *net.UnixConn // the connection to the current front end, or nil
	status link.Status
}

// Open starts serving d. It creates a socket that only the gateway's user can access or, with Config.Dial, keeps
// dialling the hypervisor's socket. Errors about the path wrap the sentinel errors of package link.
func Open(c Config, d Device) (*Backend, error) {
	b := &Backend{
		config:  c,
		device:  d,
		log:     c.Log,
		logging: rate.NewLimiter(rate.Every(logEvery), logBurst),
		closing: make(chan struct{}),
		done:    make(chan struct{}),
	}
	if b.log == nil {
		b.log = slog.New(slog.DiscardHandler)
	}
	b.log = b.log.With("device", d.Offer().Name, "socket", c.Path)
	var err error
	if c.Dial {
		err = link.CheckPath(c.Path)
	} else {
		b.listener, err = link.Listen(c.Path)
	}
	if err != nil {
		return nil, err
	}
	go b.run()
	return b, nil
}

// logEvent writes a log message, subject to the rate limit. err is the cause, and may be nil.
func (b *Backend) logEvent(level slog.Level, what string, err error) {
	if !b.logging.Allow() {
		return
	}
	var why []any
	if err != nil {
		why = []any{"error", err}
	}
	b.log.Log(context.Background(), level, what, why...)
}

// Status returns the fields Up, Idle, Since, Fault and Connects. The device must fill in the frame counters.
func (b *Backend) Status() link.Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	s.Idle = b.conn != nil && !s.Up && s.Fault == ""
	return s
}

// Close disconnects the front end, stops the device and removes the socket, and waits until that is done. Further
// calls do nothing.
func (b *Backend) Close() error {
	b.once.Do(func() {
		close(b.closing)
		if b.listener != nil {
			b.listener.Close()
		}
		b.mu.Lock()
		if b.conn != nil {
			b.conn.Close()
		}
		b.mu.Unlock()
	})
	<-b.done
	return nil
}

// run serves front ends until Close. A second front end waits in the listen backlog instead of being rejected,
// because a restarted hypervisor may connect before the end of its old connection is noticed.
func (b *Backend) run() {
	defer close(b.done)
	pause := minPause
	for {
		conn, err := b.connect()
		if err == nil {
			err = b.serve(conn)
		}
		wait := time.Duration(0)
		if err == nil {
			pause = minPause
		} else {
			wait = pause
			pause = min(2*pause, maxPause)
		}
		select {
		case <-b.closing:
			return
		case <-time.After(wait):
		}
	}
}

// connect accepts or dials the next connection to a front end.
func (b *Backend) connect() (*net.UnixConn, error) {
	if b.listener != nil {
		return b.listener.AcceptUnix()
	}
	return net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: b.config.Path})
}

// serve runs a session with one front end. It returns nil if the device came up and the front end later
// disconnected without a protocol violation.
func (b *Backend) serve(conn *net.UnixConn) (err error) {
	connects := b.Status().Connects
	if err = b.setConn(conn); err == nil {
		b.logEvent(slog.LevelDebug, "front end connected", nil)
		err = newSession(b.device, b).serve(newSocket(conn), b.refused)
	}
	b.setConn(nil)
	conn.Close()
	// The device is reported as down only now that all resources of the session have been released.
	if v := (*violation)(nil); errors.As(err, &v) {
		b.fault(fmt.Errorf("the front end: %w", v))
		return err
	}
	b.up(false)
	b.logEvent(slog.LevelDebug, "front end disconnected", err)
	if b.Status().Connects == connects {
		return err
	}
	return nil
}

// refused reports a refused request. It is shown as the fault while the device is down, because QEMU does not
// start a NIC whose MTU was refused.
func (b *Backend) refused(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.status.Up {
		b.status.Fault = "the front end: " + err.Error()
	}
	b.logEvent(slog.LevelWarn, "front end request refused", err)
}

// setConn records conn so that Close can close it. It returns os.ErrClosed if Close has already been called.
func (b *Backend) setConn(conn *net.UnixConn) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conn = conn
	select {
	case <-b.closing:
		return os.ErrClosed
	default:
		return nil
	}
}

// up implements sessionEvents.
func (b *Backend) up(up bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setUp(up)
}

// setUp records whether the device is up. The caller holds b.mu.
func (b *Backend) setUp(up bool) {
	if up == b.status.Up {
		return
	}
	b.status.Up = up
	b.status.Since = time.Now()
	if up {
		b.status.Connects++
		b.status.Fault = ""
		b.logEvent(slog.LevelInfo, "guest connected", nil)
	} else {
		b.logEvent(slog.LevelInfo, "guest disconnected", nil)
	}
}

// fault implements sessionEvents. The state and its cause change together, so that Status never shows one alone.
func (b *Backend) fault(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setUp(false)
	b.status.Fault = err.Error()
	b.logEvent(slog.LevelWarn, "guest disconnected after an error", err)
}
