//go:build !slim

package netstack

import (
	"net"
	"testing"
	"testing/synctest"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/connmem"
	"sheaf/netstack/internal/nettest"
)

// Connections that stall in one direction are opened until the pool is full. Their real memory must stay
// within it, and all of it must be released afterwards.
func TestStalledConnectionsStayWithinThePool(t *testing.T) {
	const limit = 16 << 20
	for name, tt := range map[string]struct {
		server   func(net.Conn)
		segments int
	}{"the client does not read": {talker(30000), 0}, "the server does not read": {silent, 40}} {
		synctest.Test(t, func(t *testing.T) {
			pool := new(connmem.Pool)
			pool.SetLimit(limit)
			r := newRig(t, 0, TerminateConfig{}, tt.server)
			r.memory.Pool = pool
			before, n := inUse(), 0
			for ; n < 1000 && r.connect(r.client(nettest.Client4, n)); n++ {
				for range tt.segments {
					r.send(r.client(nettest.Client4, n).segment(nettest.Segment{Flags: header.TCPFlagAck, Payload: make([]byte, 1025)}))
				}
			}
			took := inUse() - before
			t.Logf("%s: %d connections take %d bytes, and are charged %d", name, n, took, pool.Used())
			if n < 200 || pool.Used() > limit || took > limit && !nettest.Race {
				t.Errorf("%s: too few connections, or too much memory", name)
			}
			r.terminator.Close()
			if pool.Used() != 0 {
				t.Errorf("%s: %d bytes are charged without connections", name, pool.Used())
			}
		})
	}
}
