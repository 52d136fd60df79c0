package observe

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/status"
)

func TestPeriodForgetsEarlierTraffic(t *testing.T) {
	for rate, memory := range map[uint64]time.Duration{1000: status.Recent, 1: time.Hour} {
		var u Usage
		var r Reading
		var now time.Duration
		run := func(d time.Duration, server netip.AddrPort, factor uint64) {
			for end := now + d; now < end; now += time.Second {
				r.Plain += rate
				r.Link += factor * rate
				u.Count(now, server, 1)
				u.Sample(now, r)
			}
			if p := u.Period(now, r); p.Link != factor*p.Plain || p.Busiest != server || p.Length < memory/2 {
				t.Errorf("at %d B/s: %+v", rate, p)
			}
		}
		run(2*time.Hour, device, 3)
		run(memory, broker, 1)
	}
}

func TestBusiestServerSurvivesAScan(t *testing.T) {
	var u Usage
	for port := range uint16(10 * maxServers) {
		u.Count(0, netip.AddrPortFrom(device.Addr(), port), 1)
		u.Count(0, broker, 1)
	}
	if p := u.Period(0, Reading{}); p.Busiest != broker || u.current.packets.Len() != maxServers {
		t.Errorf("%+v of %d servers", p, u.current.packets.Len())
	}
}

func TestOnlyAnOverloadCountsAsDrops(t *testing.T) {
	for name, c := range map[string]struct {
		wasUp bool
		next  QueueReading
		want  uint64
	}{
		"overload":        {true, QueueReading{true, minDrops, 1000, 1000 * dropRatio}, minDrops},
		"a transfer":      {true, QueueReading{true, minDrops, 999, 1000 * dropRatio}, 0},
		"a few":           {true, QueueReading{true, minDrops - 1, 1000, 0}, 0},
		"an outage":       {true, QueueReading{false, minDrops, 1000, 0}, 0},
		"after an outage": {false, QueueReading{true, minDrops, 1000, 0}, 0},
	} {
		var d Drops
		d.Sample(0, QueueReading{Up: c.wasUp})
		var r QueueReading
		for range minIntervals {
			if d.Recent() > 0 {
				t.Errorf("%s: a burst counts", name)
			}
			r = QueueReading{c.next.Up, r.Dropped + c.next.Dropped, r.DroppedBytes + c.next.DroppedBytes, r.SentBytes + c.next.SentBytes}
			d.Sample(1, r)
		}
		d.Sample(status.Recent, r)
		got := d.Recent()
		d.Sample(status.Recent+1, r)
		if got != c.want || d.Recent() != 0 {
			t.Errorf("%s: %d packets, and later %d", name, got, d.Recent())
		}
	}
}
