package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/memnet"
)

func TestOnlyARestartMakesThePeerWait(t *testing.T) {
	endings := []struct {
		name      string
		end       func(*Tunnel, *Lane)
		isRestart bool
	}{
		{"a stop", func(*Tunnel, *Lane) {}, false},
		{"a restart", func(t *Tunnel, _ *Lane) { t.SetRestarting() }, true},
		{"a restart that ends the lane first", func(t *Tunnel, l *Lane) {
			t.SetRestarting()
			l.Reset(ReasonShutdown)
			time.Sleep(50 * time.Millisecond)
		}, true},
		{"a restart that sends the peer away", func(t *Tunnel, l *Lane) {
			t.SetRestarting()
			l.peer.Shutdown()
		}, false},
	}
	for _, carrier := range []Carrier{QUIC, TLS, Plain} {
		for _, e := range endings {
			for _, role := range []string{"listener", "initiator"} {
				t.Run(fmt.Sprint(e.name, " of the ", role, " over ", carrier), func(t *testing.T) {
					inMemory(t, func(t *testing.T, n *memnet.Network) {
						p := newPair(t, n, []Carrier{carrier}, nil)
						staying, leaving := p.lanes(t, ClassMessages)
						if role == "initiator" {
							staying, leaving = leaving, staying
						}
						say(t, leaving, staying, "the lane works")

						ended := make(chan error)
						go func() {
							_, err := staying.Read(make([]byte, 1))
							ended <- err
						}()
						e.end(leaving.peer.t, leaving)
						leaving.peer.t.Close()

						err := <-ended
						waits := time.Until(staying.peer.Status().BackBy) > 5*time.Second
						if want := e.isRestart && carrier != Plain; waits != want {
							t.Errorf("after %v, the peer waits: %v, want %v", err, waits, want)
						}
						if carrier == QUIC && errors.Is(err, ReasonShutdown) == e.isRestart {
							t.Errorf("the lane has ended with %v", err)
						}
					})
				})
			}
		}
	}
}

// A peer that ignores the phrase must see nothing but an ordinary stop.
func TestRestartHasTheCodeOfAShutdown(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{QUIC}, nil)
		a, b := p.lanes(t, ClassMessages)
		say(t, b, a, "the lane works")
		p.b.SetRestarting()
		b.Reset(ReasonShutdown)
		time.Sleep(50 * time.Millisecond)
		p.b.Close()

		_, err := a.stream.Read(make([]byte, 1))
		if e, ok := errors.AsType[*quic.ApplicationError](err); !ok || Reason(e.ErrorCode) != ReasonShutdown {
			t.Errorf("the stream has ended with %v, want the connection's close with the code %d", err, ReasonShutdown)
		}
	})
}

// The kernel closes the sockets of a process that has crashed, but sends no alert.
func TestCrashOverTCPIsNoRestart(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, []Carrier{TLS}, nil)
		a, b := p.lanes(t, ClassMessages)
		say(t, b, a, "the lane works")
		b.conn.(*tcpConn).tcp.CloseWrite()

		_, err := a.Read(make([]byte, 1))
		if backBy := p.toB.Status().BackBy; err != io.EOF || !backBy.IsZero() {
			t.Errorf("the read returns %v, and the peer is expected by %v; want io.EOF and no such time", err, backBy)
		}
	})
}

func TestRestartUnblocksALane(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, carrier := range DefaultCarriers {
			p := newPair(t, n, []Carrier{carrier}, nil)
			_, b := p.lanes(t, ClassMessages)
			blocked, unblock := context.WithTimeout(t.Context(), testTimeout)
			go func() {
				defer unblock()
				b.Read(make([]byte, 1))
			}()
			time.Sleep(50 * time.Millisecond)

			p.b.SetRestarting()
			b.Reset(ReasonShutdown)
			<-blocked.Done()
			if blocked.Err() != context.Canceled {
				t.Errorf("over %v, a read has outlasted the lane's reset", carrier)
			}
		}
	})
}
