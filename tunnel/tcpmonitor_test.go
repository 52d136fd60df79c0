package tunnel

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel/internal/socket"
)

// An endlessConn fills every buffer that it is given.
type endlessConn struct{ socket.TCPConn }

func (endlessConn) Read(b []byte) (int, error) { return len(b), nil }
func (endlessConn) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

func TestReceivingOverTCPFollowsLargeReads(t *testing.T) {
	const large = socket.MaxSegment/2 + 1
	synctest.Test(t, func(t *testing.T) {
		m := tcpMonitor{tcp: socket.NewMeter().AcceptedTCP(endlessConn{})}
		time.Sleep(time.Minute)
		for _, c := range []struct {
			size  int
			after time.Duration
			want  bool
		}{{large - 1, 0, false}, {large, receivingTime - 1, true}, {large, receivingTime, false}} {
			m.tcp.Read(make([]byte, c.size))
			time.Sleep(c.after)
			if got := m.path().Receiving; got != c.want {
				t.Errorf("%v after a read of %d bytes, receiving is %v", c.after, c.size, got)
			}
		}
	})
}

// A reportingConn has fixed kernel statistics.
type reportingConn struct {
	endlessConn
	info socket.TCPInfo
}

func (c reportingConn) Info() (socket.TCPInfo, bool) { return c.info, true }

// gVisor counts no segments, so an acknowledgement that the monitor awaited there would never seem to arrive.
func TestOnlyCountedSegmentsAreAwaited(t *testing.T) {
	for segments := range uint64(2) {
		conn := reportingConn{info: socket.TCPInfo{Received: segments, RTT: time.Second}}
		m := tcpMonitor{tcp: socket.NewMeter().AcceptedTCP(conn), activity: &activity{poll: time.NewTimer(time.Hour)}}
		m.writing()
		if got := m.observe(); got.Awaiting.IsZero() != (segments == 0) || got.Path.RTT != time.Second {
			t.Errorf("with %d counted segments: %+v", segments, got)
		}
	}
}
