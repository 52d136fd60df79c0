//go:build linux

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// CaptureBoth starts captures on both TUN interfaces. It lengthens their queues so that the
// kernel drops nothing that a capture has seen, however late a gateway reads.
func (l *Lab) CaptureBoth(size int) (captures [2]TUNCapture) {
	for i, s := range l.Sites {
		s.Router.IP("link set sheaf0 txqueuelen 32000")
		drops := s.tunDrops()
		captures[i] = TUNCapture{s.Capture(size), drops}
	}
	return captures
}

// A TUNCapture is a capture of a TUN interface.
type TUNCapture struct {
	*Capture
	// drops is the interface's counter before the capture. It need not be zero: the kernel drops
	// what it sends while the queue is resized, such as a new interface's multicast reports.
	drops string
}

// tunDrops returns the counter of packets that the kernel dropped instead of passing them to the gateway.
func (s *Site) tunDrops() string {
	return strings.TrimSpace(s.Router.Run("cat", "/sys/class/net/sheaf0/statistics/tx_dropped"))
}

// FinishCaptures stops all traffic and ends both captures. For each direction it returns the
// packets that entered one gateway and those that left the other.
func (l *Lab) FinishCaptures(gateways []*Gateway, captures [2]TUNCapture) (up, down [2]map[Flow][][]byte) {
	l.T.Helper()
	for _, s := range l.Sites {
		s.Router.Run("nft",
			"table inet stop { chain out { type filter hook postrouting priority 0; oifname sheaf0 drop; }; }")
	}
	var last [2]uint64
	Eventually(l.T, HangGuard, func() string {
		time.Sleep(time.Second)
		a, b := gateways[0].MustStatus().Peers[0], gateways[1].MustStatus().Peers[0]
		sent := [2]uint64{a.Sent.Packets, b.Sent.Packets}
		received := [2]uint64{b.Received.Packets, a.Received.Packets}
		drained := sent == received && sent == last
		last = sent
		return MissingUnless(drained, fmt.Sprintf("sent %d packets, received %d", sent, received))
	})
	for i, s := range l.Sites {
		if before, after := captures[i].drops, s.tunDrops(); after != before {
			l.T.Fatalf("the TUN interface on %s dropped packets: its counter went from %s to %s",
				s.Router.Name, before, after)
		}
	}
	a := l.Clients()
	b := l.Broker()
	atA := captures[0].Packets()
	atB := captures[1].Packets()
	return [2]map[Flow][][]byte{flowsFrom(atA, a), flowsFrom(atB, a)},
		[2]map[Flow][][]byte{flowsFrom(atB, b), flowsFrom(atA, b)}
}

// WantExact fails the test unless what came out is what went in.
func WantExact(t *testing.T, up, down [2]map[Flow][][]byte, offload bool) {
	t.Helper()
	if offload {
		for i := range 2 {
			joinAll(up[i])
			joinAll(down[i])
		}
	}
	wantSame(t, "up", up[0], up[1])
	wantSame(t, "down", down[0], down[1])
}
