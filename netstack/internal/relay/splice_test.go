package relay

import (
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
)

// A fakeEnd stands for a host's connection. Its channels have no buffer, so the test sets the pace.
type fakeEnd struct {
	// from has the host's bytes. Once it is closed, Receive returns last.
	from chan string
	last error
	// to takes the bytes for the host, and is nil if its connection has broken.
	to      chan string
	reset   chan struct{}
	release sync.Once

	unacknowledged atomic.Int32

	mu  sync.Mutex // mu guards log.
	log []string
}

func newFakeEnd() *fakeEnd {
	return &fakeEnd{from: make(chan string), to: make(chan string), reset: make(chan struct{})}
}

// newGoneEnd returns an end that takes no more bytes, and still holds some of its host's.
func newGoneEnd(last error, held ...string) *fakeEnd {
	e := &fakeEnd{from: make(chan string, len(held)), last: last, reset: make(chan struct{})}
	for _, text := range held {
		e.from <- text
	}
	close(e.from)
	return e
}

// note logs an event, unless it repeats the last one, or is a flush that has no effect because it follows the reset.
func (e *fakeEnd) note(event string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if event == "flush" && slices.Contains(e.log, "reset") {
		return
	}
	if !strings.HasSuffix(strings.Join(e.log, " "), event) {
		e.log = append(e.log, event)
	}
}

func (e *fakeEnd) events() string {
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.log, " ")
}

func (e *fakeEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	select {
	case text, ok := <-e.from:
		if !ok {
			return nil, 0, e.last
		}
		c := memory.Chunk()
		return c, copy(c.Bytes, text), nil
	case <-e.reset:
		return nil, 0, net.ErrClosed
	}
}

func (e *fakeEnd) Send(b []byte) error {
	if e.to == nil {
		return system.EPIPE
	}
	select {
	case e.to <- string(b):
		return nil
	case <-e.reset:
		return net.ErrClosed
	}
}

func (e *fakeEnd) CloseWrite() error {
	if e.to == nil {
		return system.EPIPE
	}
	e.note("FIN")
	return nil
}

func (e *fakeEnd) Flush() { e.note("flush") }

func (e *fakeEnd) backlog() Backlog { return Backlog{Bytes: int(e.unacknowledged.Load())} }

func (e *fakeEnd) Reset() {
	e.release.Do(func() {
		e.note("reset")
		close(e.reset)
	})
}

func (e *fakeEnd) Close() { e.note("close") }

// write gives the relay so many of the host's bytes.
func (e *fakeEnd) write(bytes int) {
	for ; bytes > 0; bytes -= 1 << 10 {
		e.from <- strings.Repeat("x", min(bytes, 1<<10))
	}
}

func startSplice(a, b End) { go newRelay(a, b, budget.New(1<<30, 1<<20)).run() }

// A device has closed, and its server writes to it while the device's upload still waits for a slow link.
func TestFailedWriteEndsOnlyItsOwnDirection(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(server *fakeEnd)
		last error
		want string
	}{
		"bytes meet a FIN":    {func(s *fakeEnd) { s.write(1) }, io.EOF, "FIN flush reset close"},
		"bytes meet a reset":  {func(s *fakeEnd) { s.write(1) }, system.ECONNRESET, "flush reset close"},
		"a FIN meets a reset": {func(s *fakeEnd) { close(s.from) }, system.ECONNRESET, "flush reset close"},
	} {
		synctest.Test(t, func(t *testing.T) {
			device, server := newGoneEnd(c.last, "a", "b"), newFakeEnd()
			server.last = io.EOF
			startSplice(device, server)
			c.act(server)
			for _, want := range []string{"a", "b"} {
				time.Sleep(time.Hour)
				if got := server.events(); got != "" {
					t.Fatalf("%s: the server gets %q before %q", name, got, want)
				}
				<-server.to
			}
			if got := server.events(); got != c.want {
				t.Errorf("%s: after the upload the server gets %q, want %q", name, got, c.want)
			}
		})
	}
}

// The server reads nothing while its own write is blocked.
func TestBytesForABrokenEndAreDiscardedUpToABound(t *testing.T) {
	for discarded, want := range map[int]string{maxDiscarded - 1: "", maxDiscarded: "reset close"} {
		synctest.Test(t, func(t *testing.T) {
			device, server := newGoneEnd(io.EOF, "a", "b"), newFakeEnd()
			defer server.Reset()
			startSplice(device, server)
			server.write(1)
			server.write(discarded)
			time.Sleep(stallTimeout - time.Nanosecond)
			<-server.to
			time.Sleep(stallTimeout - time.Nanosecond)
			if got := server.events(); got != "" {
				t.Errorf("after %d bytes, a server that has just read gets %q", discarded, got)
			}
			time.Sleep(time.Nanosecond)
			if got := server.events(); got != want {
				t.Errorf("after %d bytes, a stalled server gets %q, want %q", discarded, got, want)
			}
		})
	}
}

func TestFlushOutlastsAnOutageButNotAStall(t *testing.T) {
	const outage = 10 * time.Minute
	for retransmits, want := range map[bool]time.Duration{true: outage, false: stallTimeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			AwaitDelivery(func() Backlog {
				if time.Since(began) >= outage {
					return Backlog{}
				}
				return Backlog{Bytes: 1, Retransmits: retransmits}
			}, nil, nil)
			if took := time.Since(began); took < want || took > want+maxFlushPoll {
				t.Errorf("with retransmissions %v, the flush takes %v, want %v", retransmits, took, want)
			}
		})
	}
}
