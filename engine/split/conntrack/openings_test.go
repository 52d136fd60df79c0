package conntrack

import (
	"net/netip"
	"testing"
	"time"
)

func TestRepeatedSYN(t *testing.T) {
	const isn = 4711
	for name, c := range map[string]struct {
		event func(*Table)
		at    time.Duration
		seq   uint32
		want  bool
	}{
		"the same":        {func(*Table) {}, openingTimeout - 1, isn, true},
		"too late":        {func(*Table) {}, openingTimeout, isn, false},
		"another attempt": {func(*Table) {}, 0, isn + 1, false},
		"after a refusal": {func(t *Table) { t.Received(0, tcp(remote, local, rst|ack, 0, isn+1, 0)) }, 0, isn, false},
		"after a success": {func(t *Table) { t.Sent(0, tcp(local, remote, ack, isn+1, 1, 0), true, never) }, 0, isn, false},
	} {
		var table Table
		table.Sent(0, tcp(local, remote, syn, isn, 0, 0), true, never)
		c.event(&table)
		if got := table.IsRepeatedSYN(c.at, tcp(local, remote, syn, c.seq, 0, 0)); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestRepeatedSYNIsNoMissedChance(t *testing.T) {
	var table Table
	table.Sent(0, tcp(local, remote, syn, 1, 0, 0), true, never)
	table.Sent(time.Second, tcp(local, remote, syn, 1, 0, 0), true, all)
	table.Sent(time.Second, tcp(local, remote, ack, 2, 1, 0), true, all)
	if n := table.Count(time.Second, all); n != 1 {
		t.Errorf("%d connections would gain from a reset", n)
	}
}

func TestOpeningsAreBounded(t *testing.T) {
	var table Table
	isRemembered := func(now time.Duration, port uint16) bool {
		first := tcp(netip.AddrPortFrom(local.Addr(), port), remote, syn, 1, 0, 0)
		table.Sent(now, first, true, never)
		return table.IsRepeatedSYN(now, first)
	}
	for port := range uint16(maxOpenings + 1) {
		if got := isRemembered(0, 1+port); got != (port < maxOpenings) {
			t.Fatalf("SYN number %d is remembered: %v", 1+port, got)
		}
	}
	if !isRemembered(openingTimeout, maxOpenings+1) {
		t.Error("old SYNs have not made room")
	}
}
