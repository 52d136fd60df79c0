package ways

import (
	"maps"
	"testing"
	"time"
)

func TestCensus(t *testing.T) {
	var c Census[Way]
	want := func(when string, counts map[Way]int, want map[Way]int) {
		t.Helper()
		if !maps.Equal(counts, want) {
			t.Errorf("%s: got %v, want %v", when, counts, want)
		}
	}
	want("at first", c.Count(hour), nil)
	c.Enter(address(1), AtSite)
	c.Enter(address(1), AtSite)
	for i := 2; i <= 4; i++ {
		c.Enter(address(i), Encrypted)
	}
	want("with open connections", c.Count(hour), map[Way]int{AtSite: 2, Encrypted: 3})
	c.Leave(hour, address(1), AtSite, true)
	c.Drop(address(1))
	c.Leave(hour, address(2), Encrypted, true)
	c.Leave(hour, address(3), Encrypted, false)
	c.Leave(hour, address(4), Encrypted, true)
	c.Drop(address(4))
	want("after visits", c.Count(hour+CountTime-1), map[Way]int{AtSite: 1, Encrypted: 1})
	want("later", c.Count(hour+CountTime), map[Way]int{AtSite: 1})
}

func TestCensusIsBounded(t *testing.T) {
	var c Census[Way]
	for i := range MaxDevices + 1 {
		c.Enter(address(i), AtSite)
		c.Leave(hour, address(i), AtSite, true)
	}
	if n := c.Count(hour)[AtSite]; n != MaxDevices {
		t.Errorf("%d devices count", n)
	}
}

func TestFullCensusIsSearchedRarely(t *testing.T) {
	var c Census[Way]
	for i := range MaxDevices + 10 {
		c.Enter(clientAt(i).Address, AtSite)
	}
	for i, step := range []struct{ now, wantPrunedAt time.Duration }{
		{hour, hour}, {hour + pruneInterval - 1, hour}, {hour + pruneInterval, hour + pruneInterval},
	} {
		c.Leave(step.now, clientAt(i).Address, AtSite, true)
		if c.prunedAt != step.wantPrunedAt {
			t.Errorf("at %v, the last search was at %v, want %v", step.now, c.prunedAt, step.wantPrunedAt)
		}
	}
}
