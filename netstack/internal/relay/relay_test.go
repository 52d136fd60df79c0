//go:build unix

package relay

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
)

// connectedSockets returns a host's end of a TCP connection over loopback, and the gateway's.
func connectedSockets(t *testing.T) (host *net.TCPConn, gateway *Socket) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, errDial := net.Dial("tcp", l.Addr().String())
	accepted, errAccept := l.Accept()
	if err := errors.Join(errDial, errAccept); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialled.Close() })
	return dialled.(*net.TCPConn), NewSocket(accepted)
}

func awaitState(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the relay has not %s", what)
		}
	}
}

// A restarter runs one relay between sockets, in one process after another.
type restarter struct {
	t       *testing.T
	group   Group
	running sync.WaitGroup
}

func newRestarter(t *testing.T, client, server End) *restarter {
	r := &restarter{t: t, group: Group{Memory: budget.New(1<<30, 1<<20)}}
	t.Cleanup(r.running.Wait)
	t.Cleanup(r.group.Close)
	r.start(client, server)
	return r
}

func (r *restarter) start(client, server End) {
	r.running.Go(func() { r.group.Splice(client, server, Label{}) })
	awaitState(r.t, "started", func() bool { return len(r.group.Relays()) == 1 })
}

func (r *restarter) restart() carryover.Relay {
	relay := r.group.Relays()[0]
	if !relay.Freeze() {
		r.t.Fatal("the relay cannot be frozen")
	}
	awaitState(r.t, "come to rest", relay.IsAtRest)
	saved, err := relay.Save()
	if err != nil {
		r.t.Fatal(err)
	}
	relay.Release()
	r.running.Wait()

	r.start(r.resume(&saved.Client), r.resume(&saved.Server))
	return saved
}

func (r *restarter) resume(saved *carryover.End) End {
	defer saved.Socket.File.Close()
	c, err := net.FileConn(saved.Socket.File)
	if err != nil {
		r.t.Fatal(err)
	}
	base := Resume(NewSocketStream(NewSocket(c), r.group.Memory), saved)
	return base.End(base)
}

// The server reads only after the restarts, so each of them interrupts a write, and the end of file waits behind it.
func TestSocketsOutliveRestartsBehindABacklog(t *testing.T) {
	client, clientEnd := connectedSockets(t)
	server, serverEnd := connectedSockets(t)
	r := newRestarter(t, clientEnd, serverEnd)

	var want []byte
	for i := 0; ; i++ {
		chunk := bytes.Repeat([]byte{byte(i)}, 10007)
		client.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		n, err := client.Write(chunk)
		want = append(want, chunk[:n]...)
		if errors.Is(err, os.ErrDeadlineExceeded) && serverEnd.isSending.Load() {
			break
		}
	}
	client.CloseWrite()

	for range 3 {
		r.restart()
	}
	if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the server has read %d bytes and %v, want the %d bytes that were sent", len(got), err, len(want))
	}

	if saved := r.restart(); !saved.Server.IsClosed {
		t.Error("the server's end has been saved as open, want it half-closed")
	}
	io.WriteString(server, "answer")
	server.Close()
	if got, err := io.ReadAll(client); string(got) != "answer" || err != nil {
		t.Errorf("the client has read %q and %v, want the answer and an end of file", got, err)
	}
}

func TestOnlyKnownLayersCanBeSaved(t *testing.T) {
	_, socket := connectedSockets(t)
	_, other := connectedSockets(t)
	r := newRestarter(t, socket, struct{ End }{other})
	if relay := r.group.Relays()[0]; relay.Bases() != nil || relay.Freeze() {
		t.Error("a relay with an unknown wrapper can be saved, want it to be closed as at a stop")
	}
}

// A savingBroker is a quotaBroker that can be saved.
type savingBroker struct{ *quotaBroker }

func (savingBroker) Parts() []carryover.Part { return []carryover.Part{endedStream{}} }

func TestHeldMessagesOutliveARestart(t *testing.T) {
	want := slices.Concat([]string{connectPacket}, publications(3*quotaRate, atLeastOnce, 200))
	all := strings.Join(want, "")
	for _, cut := range []int{0, 1, len(all) / 4, len(all) - 202, len(all) - 1, len(all)} {
		synctest.Test(t, func(t *testing.T) {
			broker := savingBroker{&quotaBroker{began: time.Now()}}
			memory := budget.New(1<<30, maxHeld)
			old := Pace(broker, quotaRate, memory)
			sendAll(t, old, all[:cut])

			var saved carryover.End
			for _, p := range carryover.PartsOf(old) {
				p.Freeze(func() {})
			}
			if err := saveParts(carryover.PartsOf(old), carryover.Slot{Own: &saved}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute) // The old process must send nothing more.
			old.Reset()

			next, err := ResumePace(broker, saved.Pace, memory)
			if err != nil {
				t.Fatal(err)
			}
			sendAll(t, next, all[cut:])
			if err := next.CloseWrite(); err != nil {
				t.Fatal(err)
			}

			got, times := broker.got()
			if !slices.Equal(got, want) {
				t.Fatalf("cut at %d: the broker has %d packets, want the %d that were sent", cut, len(got), len(want))
			}
			for i := 1 + quotaRate; i < len(times); i++ {
				if gap := times[i] - times[i-quotaRate]; gap < time.Second {
					t.Errorf("cut at %d: %d messages have arrived within %v, want at most %d", cut, quotaRate+1, gap, quotaRate)
				}
			}
		})
	}
}
