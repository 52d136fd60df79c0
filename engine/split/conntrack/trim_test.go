package conntrack

import (
	"net/netip"
	"testing"
	"time"
)

func TestTrimRemovesOnlyWhatHasEnded(t *testing.T) {
	const now = 2 * idleTimeout
	for name, c := range map[string]struct {
		isClosed bool
		silence  time.Duration
		isKept   bool
	}{
		"silent":      {silence: idleTimeout, isKept: true},
		"just closed": {isClosed: true, silence: closedTimeout - 1, isKept: true},
		"closed":      {isClosed: true, silence: closedTimeout},
	} {
		var table Table
		table.Sent(now-c.silence, tcp(local, remote, ack, 1, 1, 0), true, never)
		if c.isClosed {
			table.Received(now-c.silence, tcp(remote, local, fin|ack, 1, 1, 0))
		}

		table.Trim(now)
		if isKept := table.conns != nil; isKept != c.isKept {
			t.Errorf("%s: the table has %v", name, table.conns)
		}
	}
}

func TestTrimmedTableDoesNotGrowWithAge(t *testing.T) {
	var table Table
	for i := range uint16(maxConns / 2) {
		now := time.Duration(i) * trimInterval
		table.Trim(now)
		table.Sent(now, tcp(local, netip.AddrPortFrom(remote.Addr(), 10000+i), fin|ack, 1, 1, 0), true, never)
		table.Sent(now, tcp(netip.AddrPortFrom(local.Addr(), 10000+i), remote, syn, 1, 0, 0), true, never)
	}

	if len(table.conns) != 1 || len(table.openings.syns) != 2 {
		t.Errorf("the table has %d connections and %d SYNs, want 1 and 2", len(table.conns), len(table.openings.syns))
	}
}
