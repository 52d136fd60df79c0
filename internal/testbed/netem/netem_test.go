package netem

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func seeded() *rand.Rand { return rand.New(rand.NewPCG(1, 1)) }

func TestLineRateAndQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line, start := NewLine(t.Context(), seeded(), 10), time.Now()
		link := Link{Delay: 100 * ms, Rate: 8000, Queue: 2000}
		arrivals := make(chan time.Duration, 3)
		for _, size := range []int{1000, 1000, 1} {
			line.Send(link, size, func() { arrivals <- time.Since(start) })
		}
		time.Sleep(time.Minute)
		if first, second := <-arrivals, <-arrivals; first != 1100*ms || second != 2100*ms || len(arrivals) > 0 {
			t.Errorf("packets arrived after %v and %v, and %d exceeded the queue", first, second, len(arrivals))
		}
	})
}

func TestLineBoundsPacketsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := NewLine(t.Context(), seeded(), 2)
		for i, want := range []error{nil, nil, nil, ErrFull} {
			if _, err := line.Send(Link{Delay: time.Second}, 1e6, func() {}); err != want {
				t.Errorf("packet %d: got %v, want %v", i, err, want)
			}
			synctest.Wait()
		}
	})
}

func TestQueueLossAndJitter(t *testing.T) {
	q, link := NewQueue(seeded()), Link{Jitter: time.Second, Rate: 1e9, Queue: 1e6, Loss: 0.1}
	var delays []time.Duration
	for i := range int64(1000) {
		if delay, err := q.Send(link, time.Unix(2*i, 0), 100); err == nil {
			delays = append(delays, delay)
		}
	}
	slices.Sort(delays)
	if n, median := len(delays), delays[449]; n < 870 || n > 930 || (median-500*ms).Abs() > 50*ms {
		t.Errorf("%d of 1000 packets arrived, with a median delay of %v", n, median)
	}
}

func TestQueueKeepsOrder(t *testing.T) {
	q, last := NewQueue(seeded()), time.Duration(0)
	for i := range 100 {
		delay, err := q.Send(Link{Jitter: time.Second}, time.Unix(0, 0), 100)
		if err != nil || delay <= last {
			t.Fatalf("packet %d arrives after %v (%v), and its predecessor after %v", i, delay, err, last)
		}
		last = delay
	}
}

func TestRelayCountsAndRebinds(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(err)
	defer server.Close()
	r, err := NewRelay(netip.MustParseAddrPort("127.0.0.1:0"), server.LocalAddr(), Link{Delay: ms}, Link{})
	must(err)
	defer r.Close()
	client, err := net.Dial("udp", r.Addr())
	must(err)
	defer client.Close()
	server.SetDeadline(time.Now().Add(time.Minute))
	client.SetDeadline(time.Now().Add(time.Minute))
	echo := func() (source string) {
		b := make([]byte, 10)
		client.Write([]byte("ping"))
		n, from, err := server.ReadFrom(b)
		must(err)
		server.WriteTo(b[:n], from)
		if n, err := client.Read(b); string(b[:n]) != "ping" {
			t.Fatalf("got %q, %v", b[:n], err)
		}
		return from.String()
	}
	before := echo()
	must(r.Rebind(server.LocalAddr()))
	if after := echo(); after == before {
		t.Errorf("the server still sees %s", after)
	}
	if packets, bytes := r.Packets.Load(), r.Bytes.Load(); packets != 4 || bytes != 4*32 {
		t.Errorf("counted %d packets and %d bytes, want 4 and 128", packets, bytes)
	}
}

func TestPolicerDropsWithoutDelay(t *testing.T) {
	q, link := NewQueue(seeded()), Link{Delay: ms, Policer: Policer{Rate: 8000, Burst: 2000}}
	for i, c := range []struct {
		at   time.Duration
		size int
		want error
	}{{0, 2001, ErrFull}, {0, 2000, nil}, {100 * ms, 101, ErrFull}, {100 * ms, 100, nil}, {time.Hour, 2001, ErrFull}} {
		if delay, err := q.Send(link, time.Unix(1, 0).Add(c.at), c.size); err != c.want || err == nil && delay != ms {
			t.Errorf("packet %d: got %v after %v, want %v", i, err, delay, c.want)
		}
	}
}
