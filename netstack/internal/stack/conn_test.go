package stack

import (
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/relay"
)

// backlog is more than a receive buffer holds.
const backlog = 1 << 20

// fillWindow returns a connection whose reader has no room for all that was written, once it has probed the
// closed window. gVisor does not run in virtual time.
func fillWindow(t *testing.T) (writer *conn, reader relay.Stream) {
	client, reader := newPair(t).connect(t, 1)
	writer = client.(*conn)
	if err := writer.Send(make([]byte, backlog)); err != nil {
		t.Fatal(err)
	}
	timeouts := &writer.ep.Stats().(*tcp.Stats).SendErrors.Timeouts
	for !writer.account.isWindowClosed() || timeouts.Value() == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	return writer, reader
}

func TestWindowProbesAreNoRetransmissions(t *testing.T) {
	writer, _ := fillWindow(t)
	if retransmits, ended := writer.Health(); retransmits || ended {
		t.Errorf("retransmits %v, ended %v", retransmits, ended)
	}
}

func TestWatchReportsTheLastACKAndAReset(t *testing.T) {
	writer, reader := fillWindow(t)
	called := make(chan struct{})
	watch := func() { writer.Watch(func() { called <- struct{}{} }) }
	watch()
	b := make([]byte, 1<<16)
	for read := 0; read < backlog; {
		n, err := reader.TryRead(b)
		if err != nil && (err != relay.ErrWouldBlock || reader.WaitRead() != nil) {
			t.Fatal(err)
		}
		read += n
	}
	<-called
	if n := writer.Unacknowledged(); n > 0 {
		t.Errorf("%d bytes are unacknowledged", n)
	}
	watch()
	reader.Reset()
	<-called
	if _, ended := writer.Health(); !ended {
		t.Error("the connection has not ended")
	}
}

func TestResetThatSendHasTakenIsNoEndOfFile(t *testing.T) {
	near, far := newPair(t).connect(t, 1)
	far.Reset()
	for near.Send([]byte("x")) == nil {
	}
	if _, err := near.TryRead(make([]byte, 1)); err != system.ECONNRESET {
		t.Errorf("got %v", err)
	}
}

// A server that has exited answers the client's last bytes with a reset, while its own are still unread.
func TestResetAfterAFINKeepsTheEndOfFile(t *testing.T) {
	for _, state := range []tcp.EndpointState{tcp.StateCloseWait, tcp.StateLastAck, tcp.StateClosing} {
		t.Run(state.String(), func(t *testing.T) {
			client, far := newPair(t).connect(t, 1)
			near := client.(*conn)
			if state == tcp.StateClosing {
				sendAndClose(t, near, backlog) // The FIN waits behind the closed window, so it is never acknowledged.
			}
			sendAndClose(t, far, 1)
			for !near.HasPeerEnded() {
				time.Sleep(time.Millisecond)
			}
			if state == tcp.StateLastAck {
				sendAndClose(t, near, backlog)
			}
			if got := tcp.EndpointState(near.ep.State()); got != state {
				t.Fatalf("the state is %v", got)
			}
			far.Reset()
			for tcp.EndpointState(near.ep.State()) == state {
				time.Sleep(time.Millisecond)
			}
			b := make([]byte, 2)
			n, _ := near.TryRead(b)
			if _, err := near.TryRead(b); n != 1 || err != io.EOF {
				t.Errorf("got %d bytes, and then %v", n, err)
			}
		})
	}
}

// A probe draws its port at random, and tries another one only after this error.
func TestDialBetweenPortsInUse(t *testing.T) {
	p := newPair(t)
	p.connect(t, 1)
	_, err := p.clients.Dial(t.Context(), netip.MustParseAddrPort("10.1.0.1:1883"), netip.MustParseAddrPort("10.2.0.1:1883"))
	if err != system.EADDRINUSE {
		t.Errorf("got %v", err)
	}
}

func sendAndClose(t *testing.T, s relay.Stream, size int) {
	t.Helper()
	if err := errors.Join(s.Send(make([]byte, size)), s.CloseWrite()); err != nil {
		t.Fatal(err)
	}
}
