package fairqueue

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/packet/packettest"
)

func TestSuspendDropsAllButTCP(t *testing.T) {
	datagram := packettest.UDP("10.1.0.7", "10.2.0.10")
	segment := packettest.TCP(netip.MustParseAddrPort("10.1.0.7:40000"), netip.MustParseAddrPort("10.2.0.10:1883"))
	for nap, want := range map[time.Duration]int{time.Second: len(datagram) + len(segment), time.Second + 1: len(segment)} {
		q := New(1<<20, time.Second)
		q.SetSuspended(time.Hour)
		q.Put(0, datagram, segment)
		q.SetSuspended(time.Hour + nap)
		if q.Bytes() != want {
			t.Errorf("after %v, %d bytes are queued, want %d", nap, q.Bytes(), want)
		}
	}
}
