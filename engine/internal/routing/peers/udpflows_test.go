package peers

import (
	"encoding/binary"
	"testing"
	"time"

	"sheaf/engine/internal/packet/packettest"
	"sheaf/parsers/ip"
)

func TestUDPFlowsAreBoundedInNumberAndTime(t *testing.T) {
	var flows UDPFlows
	between := func(src, dst string, from, to int) *ip.Header {
		b := packettest.UDP(src, dst)
		binary.BigEndian.PutUint32(b[20:], uint32(from)<<16|uint32(to))
		return packettest.Header(b)
	}
	const first = 30000
	ask := func(now time.Duration, port int) { flows.Add(now, between("10.99.0.2", "10.1.0.7", port, 53)) }
	want := func(now time.Duration, port int, ok bool) {
		t.Helper()
		if flows.HasReverse(now, between("10.1.0.7", "10.99.0.2", 53, port)) != ok {
			t.Errorf("at %v an answer to port %d: HasReverse is not %v", now, port, ok)
		}
	}
	want(0, first, false)
	for i := range 2*maxUDPFlows - 1 {
		ask(0, first+i)
	}
	want(0, first, true)
	want(0, first-1, false)
	ask(0, first-1)
	want(0, first, false)
	want(0, first+maxUDPFlows, true)
	ask(udpFlowTime-1, first) // An evicted flow can return.
	want(2*udpFlowTime-1, first, true)
	want(3*udpFlowTime-1, first, false)
}
