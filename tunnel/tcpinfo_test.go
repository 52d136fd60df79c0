package tunnel

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A keptConn remembers after how long it is to ask for a sign of life.
type keptConn struct {
	TCPConn
	idle atomic.Int64
}

func (c *keptConn) SetKeepAliveConfig(k net.KeepAliveConfig) error {
	c.idle.Store(int64(k.Idle))
	return nil
}

// The end of one question is not that of the next, which would lose a lane that is well.
func TestTCPIsAskedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &keptConn{}
		p := &tcpProbed{tcpStream: &tcpStream{tcp: conn}, keep: (&Config{KeepAlive: DefaultKeepAlive}).keepTCP()}
		for range 2 {
			p.SendDatagram(nil)
			time.Sleep(loseAfter - time.Millisecond)
			if idle := time.Duration(conn.idle.Load()); idle != p.keep.Interval {
				t.Errorf("asks after %v", idle)
			}
		}
		time.Sleep(time.Second)
		if idle := time.Duration(conn.idle.Load()); idle != p.keep.Idle {
			t.Errorf("goes on asking, after %v", idle)
		}
	})
}
