package relay

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A stuckConn is a connection without a descriptor, whose last byte is never acknowledged.
type stuckConn struct{ net.Conn }

func (stuckConn) Unacknowledged() int               { return 1 }
func (stuckConn) Health() (retransmits, ended bool) { return false, false }

// A gateway that stops resets its relays, and waits for them.
func TestResetEndsTheFlushOfAReportingConn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		socket, began := NewSocket(stuckConn{conn}), time.Now()
		time.AfterFunc(time.Second, socket.Reset)
		socket.Flush()
		if took := time.Since(began); took != time.Second {
			t.Errorf("the flush has taken %v, although the reset came after 1s", took)
		}
	})
}
