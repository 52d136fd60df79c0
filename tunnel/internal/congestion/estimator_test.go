package congestion

import (
	"math"
	"testing"
	"time"
)

// An exchange sends packets and acknowledges the last one of each round.
type exchange struct {
	Estimator
	now    time.Time
	number int64
}

func (x *exchange) send(size int) {
	x.number++
	x.Sent(x.now.Add(1), Packet{Number: x.number, Size: size})
}

func (x *exchange) round(rtt time.Duration, sizes ...int) {
	for _, size := range sizes {
		x.send(size)
	}
	x.now = x.now.Add(1 + rtt)
	x.Acked(x.now, Ack{Largest: x.number, Covers: func(n int64) bool { return n == x.number }})
}

func TestRoundTripAndLoss(t *testing.T) {
	var x exchange
	for i := range 900 {
		if i%9 == 0 {
			x.send(100)
		}
		x.round(time.Second, 100)
	}
	if p := x.Path(); p.RTT != time.Second || math.Abs(p.Loss-0.1) > 0.01 || p.InFlight != 0 || !x.Awaiting().IsZero() {
		t.Errorf("%+v, awaiting since %v", p, x.Awaiting())
	}
	x.now = x.now.Add(time.Minute)
	x.round(3*time.Second, 100)
	if x.Path().RTT != 2*time.Second {
		t.Errorf("a stale estimate became %v", x.Path().RTT)
	}
}

func TestTwoSamplesEndTheMemoryOfAStall(t *testing.T) {
	const rtt = 100 * time.Millisecond
	var x exchange
	x.round(rtt, 100)
	x.round(36*time.Second, 100)
	x.round(rtt, 100)
	if timeout := x.Path().Timeout(); timeout < 30*time.Second {
		t.Errorf("the timeout is %v after one quick answer", timeout)
	}
	x.round(rtt, 100)
	if timeout := x.Path().Timeout(); timeout > 3*rtt+maxAckDelay {
		t.Errorf("the timeout is still %v", timeout)
	}
}

func TestBusyConnectionRemembersAStall(t *testing.T) {
	const rtt = 100 * time.Millisecond
	for inFlight, isForgotten := range map[int]bool{quietFlight: true, quietFlight + 1: false} {
		var x exchange
		x.round(rtt, 100)
		x.round(36*time.Second, 100)
		x.round(rtt, 100)
		x.send(100)
		x.send(inFlight)
		x.Acked(x.now.Add(1+rtt), Ack{Largest: x.number - 1, Covers: func(int64) bool { return true }})
		if p := x.Path(); p.InFlight != inFlight || (p.Timeout() < time.Second) != isForgotten {
			t.Errorf("with %d bytes in flight, the timeout is %v", p.InFlight, p.Timeout())
		}
	}
}

func TestBlackHole(t *testing.T) {
	var x exchange
	for range 2 {
		for n := 1; n <= blackHoleRounds; n++ {
			x.round(time.Second, 1228, 1100)
			if x.BlackHole() != (n == blackHoleRounds) {
				t.Fatalf("wrong verdict after %d rounds", n)
			}
		}
		x.round(time.Minute, 1228)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var x exchange
	for range maxPackets + 1 {
		x.send(1)
	}
	if len(x.history) != maxPackets || x.Path().InFlight != maxPackets {
		t.Errorf("%d packets, %d bytes in flight", len(x.history), x.Path().InFlight)
	}
}

func TestQueueOfUntrackedDatagramsIsNotTheBaseDelay(t *testing.T) {
	const rtt = 100 * time.Millisecond
	var x exchange
	x.round(rtt, 100)
	x.round(2*rtt, 1200)
	x.round(rtt, 100)
	for range 1000 {
		x.SentUntracked(x.now, 1200)
	}
	x.round(5*rtt, 100)
	if x.window.base != rtt || x.Path().InFlight != 0 {
		t.Errorf("behind datagrams, the base is %v with %d bytes in flight", x.window.base, x.Path().InFlight)
	}
	x.round(5*rtt, 100)
	if x.window.base != 5*rtt {
		t.Errorf("a timeout later, the base is %v", x.window.base)
	}
}

// The later packets of a burst wait for the earlier ones, which does not make the link any slower.
func TestRateOfABurst(t *testing.T) {
	const rtt, rate = time.Second, 40_000
	var x exchange
	x.round(rtt, 50)
	for range 8 {
		x.send(1000)
	}
	for n := int64(1); n <= 8; n++ {
		arrival := x.now.Add(1 + rtt + Path{Rate: rate}.TransmitTime(int(n)*1000))
		x.Acked(arrival, Ack{Largest: n + 1, Covers: func(int64) bool { return true }})
	}
	if got := x.Path().Rate; math.Abs(float64(got-rate)) > 1 {
		t.Errorf("the rate is %d, want %d", got, rate)
	}
}
