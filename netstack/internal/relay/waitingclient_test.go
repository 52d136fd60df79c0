package relay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"

	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack/internal/budget"
)

const ampleMemory = 64 << 20

// receiveAll returns the bytes of an end, and the error behind them.
func receiveAll(e End, memory *budget.Budget) (all []byte, _ error) {
	for {
		chunk, n, err := e.Receive(memory)
		if err != nil {
			return all, err
		}
		all = append(all, chunk.Bytes[:n]...)
		memory.Put(chunk)
	}
}

func TestWaitingClientReadsAheadWithinBounds(t *testing.T) {
	for size, limit := range map[int64]int{ampleMemory: maxAhead, 64 << 10: tightAhead} {
		for _, early := range []int{0, limit, limit + 1} {
			synctest.Test(t, func(t *testing.T) {
				sent := make([]byte, 2*maxAhead)
				rand.NewChaCha8([32]byte{}).Read(sent)
				memory := budget.New(size, size)
				host, accepted := net.Pipe()
				c := NewWaitingClient(NewSocket(accepted), memory)
				host.Write(sent[:early])
				synctest.Wait()
				isDone := false
				select {
				case <-c.Done():
					isDone = true
				default:
				}
				if _, isClosed := c.ClosedAt(); isClosed || isDone != (early > limit) || memory.Buffered() < int64(early) {
					t.Errorf("after %d bytes: closed %v, done %v, %d bytes charged", early, isClosed, isDone, memory.Buffered())
				}
				go func() {
					synctest.Wait() // Receive now waits for a read that had begun before it.
					host.Write(sent[early:])
					host.Close()
				}()
				got, err := receiveAll(c, memory)
				c.Close()
				if !bytes.Equal(got, sent) || err != io.EOF || memory.Buffered() != 0 {
					t.Errorf("after %d early bytes: received %d and %v, and %d remain charged", early, len(got), err, memory.Buffered())
				}
			})
		}
	}
}

func TestDiscardedClientReleasesItsMemory(t *testing.T) {
	memory := budget.New(ampleMemory, ampleMemory)
	host, accepted := net.Pipe()
	c := NewWaitingClient(NewSocket(accepted), memory)
	host.Write([]byte("login"))
	c.Reset()
	c.Close()
	if memory.Buffered() != 0 {
		t.Errorf("%d bytes remain charged", memory.Buffered())
	}
}

func TestWaitingClientSeesAHalfCloseAndCanStillAnswer(t *testing.T) {
	t.Chdir(t.TempDir()) // The path of a Unix socket must be short.
	for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": "socket"} {
		l, err := net.Listen(network, address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		host, err := net.Dial(network, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer host.Close()
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		memory := budget.New(ampleMemory, ampleMemory)
		c := NewWaitingClient(NewSocket(accepted), memory)
		host.Write([]byte("request"))
		host.(interface{ CloseWrite() error }).CloseWrite()
		<-c.Done()
		_, isClosed := c.ClosedAt()
		request, err := receiveAll(c, memory)
		c.Send([]byte("answer"))
		c.Close()
		answer, _ := io.ReadAll(host)
		if !isClosed || string(request) != "request" || err != io.EOF || string(answer) != "answer" {
			t.Errorf("%s: closed %v, request %q with %v, answer %q", network, isClosed, request, err, answer)
		}
	}
}
