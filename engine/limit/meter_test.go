package limit

import (
	"slices"
	"testing"
	"time"

	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

func TestPacketLongerThanABurstPasses(t *testing.T) {
	m := Meter{rate: Rate{Packets: 1e5, Bytes: 1000, Burst: time.Second / 2}}
	long := slices.Repeat([][]byte{make([]byte, 1500)}, 2)
	for _, tt := range []struct {
		at   time.Duration
		want int
	}{{0, 1}, {time.Second, 0}, {time.Second + 1, 1}} {
		if got := m.Admit(tt.at, tunnel.ClassMessages, long); got != tt.want {
			t.Errorf("at %v: %d pass, want %d", tt.at, got, tt.want)
		}
	}
}

func TestCPUShare(t *testing.T) {
	m := Meter{rate: Rate{CPU: 0.25, Burst: time.Second / 2}}
	var now time.Duration
	const frame, frames = 20 * time.Millisecond, 1000
	for range frames {
		now += m.Throttle(now, tunnel.ClassMessages)
		m.ChargeCPU(now, now+frame)
		now += frame
	}
	if share := float64(frames*frame) / float64(now); share < 0.25 || share > 0.255 || m.Throttled() != now-frames*frame {
		t.Errorf("%.3f of a core; waited for %v", share, m.Throttled())
	}
	m.ChargeCPU(now, now+time.Minute)
	if wait := m.Throttle(now+time.Minute, tunnel.ClassMessages); wait != 0 {
		t.Errorf("a process that stood still in a frame waits for %v", wait)
	}
}

func TestAdmitAllChargesForEachSegment(t *testing.T) {
	for name, rate := range map[string]Rate{"packets": {Packets: 200, Bytes: 1e9}, "bytes": {Packets: 1e6, Bytes: 200_000}} {
		var m Meter
		rate.Burst = time.Second
		m.SetRate(rate)

		// The bulk lane has half of the burst, and a refusal costs nothing.
		for i, c := range []struct {
			segments int
			want     bool
		}{{101, false}, {60, true}, {41, false}, {40, true}, {1, false}} {
			if got := m.AdmitAll(0, tunnel.ClassBulk, supersegment.Count{Packets: c.segments, Bytes: 1000 * c.segments}); got != c.want {
				t.Errorf("%s: step %d: %d segments are admitted: %v, want %v", name, i, c.segments, got, c.want)
			}
		}
	}
}
