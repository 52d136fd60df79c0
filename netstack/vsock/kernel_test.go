//go:build linux && !slim

package vsock

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A testKernel fakes the host's AF_VSOCK with TCP on loopback. Some kernels lack vsock, and a real guest would
// need a hypervisor.
type testKernel struct {
	mu        sync.Mutex
	listenErr error // the error that listenAt returns
	asked     int
	listener  net.Listener
	dialErr   error // the error that dialTo returns
	dialed    chan uint32
}

func (k *testKernel) host(t *testing.T) *Host {
	h := NewHost(nil)
	h.kernel = kernel{listenAt: k.listenAt, dialTo: k.dialTo, wait: time.Millisecond}
	t.Cleanup(func() { h.Close() })
	return h
}

func (k *testKernel) listenAt(uint32) (net.Listener, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.asked++
	if k.listenErr != nil {
		return nil, &net.OpError{Op: "listen", Err: k.listenErr}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	k.listener = l
	return l, err
}

func (k *testKernel) dialTo(uint32, uint32) (net.Conn, error) {
	k.mu.Lock()
	why := k.dialErr
	k.mu.Unlock()
	if why == errLate {
		<-k.dialed
		why = nil
	}
	if why != nil {
		return nil, &net.OpError{Op: "dial", Err: why}
	}
	return net.Dial("tcp", k.listener.Addr().String())
}

var errLate = errors.New("late")

func (k *testKernel) set(why error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listenErr = why
}

func (k *testKernel) times() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.asked
}

// If the kernel becomes a vsock host after Listen, the listener starts accepting its connections.
func TestKernelBecomesHost(t *testing.T) {
	noLeaks(t)
	k := &testKernel{listenErr: unix.EADDRNOTAVAIL}
	h := k.host(t)
	l := listenAt(t, h, "vsock:1883")
	waitFor(t, "it to be asked again", func() bool { return k.times() > 2 })
	k.set(nil)
	waitFor(t, "it to be listened in", func() bool { k.mu.Lock(); defer k.mu.Unlock(); return k.listener != nil })
	for range 2 {
		guest, err := net.Dial("tcp", k.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(guest, "hello")
		guest.Close()
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(c); string(b) != "hello" || err != nil {
			t.Errorf("the connection delivers %q, %v, want hello", b, err)
		}
		c.Close()
	}
	waits, err := net.Dial("tcp", k.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer waits.Close()
	l.Close()
	if n, err := waits.Read(make([]byte, 1)); err == nil {
		t.Errorf("who waits when the listener is closed reads %d bytes", n)
	}
	if c, err := net.Dial("tcp", k.listener.Addr().String()); err == nil {
		t.Errorf("still listens: %v", c.RemoteAddr())
	}
}

// Listen does not retry on a kernel without vsock, and returns the kernel's other errors.
func TestKernelListenFails(t *testing.T) {
	noLeaks(t)
	k := &testKernel{listenErr: unix.EAFNOSUPPORT}
	h := k.host(t)
	l := listenAt(t, h, "vsock:1883")
	time.Sleep(5 * time.Millisecond)
	if n := k.times(); n != 1 {
		t.Errorf("asked %d times", n)
	}
	l.Close()
	for why, want := range map[error]error{unix.EADDRINUSE: ErrInUse, unix.EACCES: unix.EACCES} {
		k.set(why)
		if _, err := h.Listen(t.Context(), Addr{Port: 80}); !errors.Is(err, want) {
			t.Errorf("if the kernel says %v, Listen gives %v, want %v", why, err, want)
		}
	}
	k.set(unix.EAFNOSUPPORT)
	listenAt(t, h, "vsock:80") // The failed attempts have left the port free.
}

// Dial maps the kernel's errors to those of TCP, and closes a connection that completes after it was cancelled.
func TestKernelDial(t *testing.T) {
	noLeaks(t)
	k := &testKernel{dialed: make(chan uint32)}
	h := k.host(t)
	listenAt(t, h, "vsock:1883")
	to := Addr{CID: 9, Port: 1}
	c, err := h.Dial(t.Context(), to)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	for why, want := range map[error]error{
		unix.ECONNRESET: unix.ECONNREFUSED, unix.ENODEV: unix.EHOSTUNREACH, unix.EAFNOSUPPORT: unix.EHOSTUNREACH,
		unix.EADDRNOTAVAIL: unix.EHOSTUNREACH, unix.ETIMEDOUT: unix.ETIMEDOUT,
	} {
		k.dialErr = why
		if _, err := h.Dial(t.Context(), to); !errors.Is(err, want) {
			t.Errorf("if the kernel says %v, Dial gives %v, want %v", why, err, want)
		}
	}
	k.dialErr = errLate
	ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, unix.ETIMEDOUT)
	defer cancel()
	if _, err := h.Dial(ctx, to); !errors.Is(err, unix.ETIMEDOUT) {
		t.Error(err)
	}
	k.dialed <- 0 // The leak check fails unless the late connection is closed.
}

// This uses the real kernel, with or without vsock support, and only the host's own CID.
func TestLinuxKernel(t *testing.T) {
	noLeaks(t)
	h := NewHost(nil)
	defer h.Close()
	l, err := h.Listen(t.Context(), Addr{Port: 18830})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := linuxKernel.listenAt(18831)
	if err != nil {
		if !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.EAFNOSUPPORT) {
			t.Error(err)
		}
		return
	}
	defer socket.Close()
	if a := socket.Addr().String(); a != "host(2):18831" {
		t.Errorf("listens at %s", a)
	}
}
