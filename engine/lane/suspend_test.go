package lane

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel"
)

// The host of end 0 is suspended, so its clock stands still while that of end 1 runs on.
func TestSuspendDropsOnlyOldPackets(t *testing.T) {
	for _, sender := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			var suspended atomic.Int64
			suspended.Store(int64(time.Hour)) // An earlier suspend must not matter.
			wires := wirePair(20*time.Millisecond, 1<<16)
			b := newBenchWith(t, func(i int, l *Lane) {
				l.Stall = time.Hour
				if i == 0 {
					l.Suspended = func() time.Duration { return time.Duration(suspended.Load()) }
				}
			}, wires)
			defer b.stop()
			time.Sleep(time.Second)
			for _, nap := range []time.Duration{10 * time.Second, 20 * time.Second} {
				wires[sender].out.setCut(true)
				b.send(sender, "in flight")
				time.Sleep(100 * time.Millisecond)
				wires[0].setPath(tunnel.Path{Silent: true})
				synctest.Wait()
				b.send(0, "queued")
				synctest.Wait()

				suspended.Add(int64(nap))
				b.ahead[1].Add(int64(nap))

				wires[sender].out.setCut(false)
				b.send(sender, "fresh")
				wires[0].setPath(tunnel.Path{})
				time.Sleep(time.Second)
			}
			if got := append(b.received(0), b.received(1)...); !slices.Equal(got, []string{"fresh", "fresh"}) {
				t.Errorf("end %d sends: %q arrived", sender, got)
			}
		})
	}
}
