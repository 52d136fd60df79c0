//go:build linux

package simulate

import (
	"fmt"
	"testing"

	"sheaf/internal/testbed/sites"
)

// The link slows down just as the host begins to send. The first frame is still sized for the fast link, so it takes
// longer than a stop waits for a peer that is silent.
func TestCleanStopWaitsForAFrameThatIsArriving(t *testing.T) {
	s := newSimulator(t)
	for _, transport := range []string{"quic", "tls"} {
		for _, slow := range sample(2, []sites.Link{
			{Delay: 50 * ms, Rate: 9600, Queue: 4200},
			{Delay: 2 * ms, Rate: 20e3, Queue: 5500},
			{Delay: 2 * ms, Rate: 20e3, Queue: 64e3},
		}) {
			for stopping, name := range []string{"sender", "receiver"} {
				t.Run(fmt.Sprintf("%s/%v, queue %d/the %s stops", transport, slow, slow.Queue, name), func(t *testing.T) {
					c := stopCase{link: newLink(slow.RTT(), 100e6), transport: transport, stopping: []int{stopping}, size: 1000}
					c.count = int(8 * sec / slow.TransmissionTime(c.size))
					c.onSending = func(w *world) { w.setLink(slow) }
					if r := c.run(t, s); r.received != c.count*c.size || r.senderErr != nil {
						t.Errorf("the result is %+v, want %d bytes received and a close", r, c.count*c.size)
					}
				})
			}
		}
	}
}
