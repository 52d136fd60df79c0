//go:build !slim

package netstack

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/connmem"
	"sheaf/netstack/internal/budget"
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

// An idleRequest has only addresses.
type idleRequest struct{ Request }

func (idleRequest) Addrs() (client, server netip.AddrPort) { return client, server }

func TestOnlyMemoryLimitsTheConnectionsByDefault(t *testing.T) {
	const room = 50_000
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, room*(budget.RelayCost+budget.TLSCost), TerminateConfig{}, silent)
		for n := range room + 1 {
			_, share, ok := r.terminator.admit(idleRequest{}, budget.TLSCost)
			if ok != (n < room) {
				t.Fatalf("connection %d is admitted: %v", n+1, ok)
			}
			if ok {
				defer share.release()
				r.terminals.Active.Add(1)
			}
		}
		if err := r.terminator.limitError(); !strings.Contains(err.Error(), "50000 connections have reserved") {
			t.Errorf("the error is %v", err)
		}
		r.terminals.Active.Store(0)
	})
}
