package transfer

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/netem"
)

// flood writes from a to b for the given time.
func flood(a, b *end, d time.Duration) {
	end := time.Now().Add(d)
	_, _ = a.SetWriteDeadline(end), b.SetReadDeadline(end)
	go func() {
		for data := noise(1 << 20); a.writeFrames(data) == nil; {
		}
	}()
	go func() { _, _ = io.Copy(io.Discard, b) }()
}

func TestTransferSharesTheLinkWithTCP(t *testing.T) {
	links := []netem.Link{
		{Rate: 256e3, Delay: 50 * ms},
		{Rate: 4e6, Delay: 150 * ms},
		{Rate: 64e3, Delay: 50 * ms},
		{Rate: 128e3, Delay: 150 * ms},
		{Rate: 1e6, Delay: 25 * ms},
		{Rate: 1e6, Delay: 300 * ms},
		{Rate: 4e6, Delay: 30 * ms},
	}
	if testing.Short() {
		links = links[:2]
	}
	for _, link := range links {
		for name, discipline := range map[string]func(netem.Link) bottleneck{"policer": policer, "CoDel": codel} {
			t.Run(fmt.Sprint(name, ", ", link), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					// The shares swing for minutes on a slow link, so they are averaged over enough packets.
					measured := max(100*time.Second, link.TransmissionTime(12e6))
					a, b := newPair(t, netem.Link{Delay: link.Delay}, netem.Link{Delay: link.Delay}, 1)
					a.locked(func() { a.shared = discipline(link) })
					tcp := startRival(a)
					time.Sleep(measured)
					alone := tcp.take()
					flood(a, b, 20*time.Second+measured)
					time.Sleep(20 * time.Second)
					tcp.take()
					before := b.offset.Load()
					time.Sleep(measured)
					share := func(bytes int) float64 { return float64(link.TransmissionTime(bytes)) / float64(measured) }
					inside, outside := share(int(b.offset.Load()-before)), share(tcp.take())
					t.Logf("inside %.2f, outside %.2f, alone %.2f", inside, outside, share(alone))
					// On a long path, TCP's own bursts keep it from filling a policer.
					if inside < 0.2 || outside < min(0.2, share(alone)*3/4) {
						t.Error("want a fifth of the link for each, or for TCP three quarters of what it gets alone")
					}
					tcp.stop()
					time.Sleep(time.Minute)
				})
			})
		}
	}
}

// Light random loss must not count as congestion. Heavy loss does, but must not make the window collapse.
func TestTransferUnderRandomLoss(t *testing.T) {
	const rtt, measured = 200 * ms, 100 * time.Second
	for loss, factor := range map[float64]float64{0.03: 1.5, 0.1: 0.33, 0.2: 0.33} {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 1))
			a, b := newPair(t, netem.Link{Delay: rtt / 2, Rate: 1e6, Queue: 100e3}, netem.Link{Delay: rtt / 2}, 1)
			a.locked(func() { a.shared = func(int) (time.Duration, bool) { return 0, random.Float64() >= loss } })
			flood(a, b, measured)
			time.Sleep(measured)
			// This is TCP's throughput according to RFC 5348 section 3.1.
			timeouts := (rtt + 200*ms).Seconds() * 3 * math.Sqrt(3*loss/8) * loss * (1 + 32*loss*loss)
			tcp := rivalPacket / (rtt.Seconds()*math.Sqrt(2*loss/3) + timeouts)
			ratio := float64(b.offset.Load()) / measured.Seconds() / tcp
			t.Logf("loss %g: %.2f times the rate of TCP", loss, ratio)
			if ratio < factor {
				t.Errorf("want %g times", factor)
			}
			time.Sleep(time.Minute)
		})
	}
}

// What was in flight on a fast path must not be repeated on a slow one at the old pace.
func TestMoveToASlowPathLosesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast, slow := netem.Link{Delay: 150 * ms, Rate: 4e6, Queue: 200e3}, netem.Link{Delay: 50 * ms, Rate: 128e3, Queue: 32e3}
		a, b := newPair(t, fast, fast, 1)
		flood(a, b, 80*time.Second)
		time.Sleep(20 * time.Second)
		a.locked(func() { a.fault = dropAll })
		time.Sleep(400 * ms)
		b.locked(func() { b.link = slow })
		a.locked(func() {
			a.link, a.fault, a.overflows = slow, nil, 0
			a.estimator.Moved(time.Now())
		})
		before := b.offset.Load()
		time.Sleep(time.Minute)
		utilisation := slow.TransmissionTime(int(b.offset.Load() - before)).Minutes()
		a.locked(func() {
			if a.overflows > 10 || utilisation < 0.8 {
				t.Errorf("the new path dropped %d chunks, at a utilisation of %.2f", a.overflows, utilisation)
			}
		})
		time.Sleep(time.Minute)
	})
}

// A window that suits a throttled SIM must not slow down a burst once the throttle has been lifted.
func TestWindowRecoversFromAPolicer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst = 20e3
		link := netem.Link{Delay: 50 * ms}
		a, b := newPair(t, link, link, 1)
		a.locked(func() { a.shared = policer(netem.Link{Rate: 16e3}) })
		took := func() time.Duration {
			began := time.Now()
			go func() { _ = a.writeFrames(noise(burst)) }()
			if _, err := io.CopyN(io.Discard, b, burst); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		for range 3 {
			took()
		}
		a.locked(func() { a.shared = nil })
		time.Sleep(time.Minute + time.Second)
		if d := took(); d > 1500*ms {
			t.Errorf("the burst took %v", d)
		}
		time.Sleep(time.Minute)
	})
}
