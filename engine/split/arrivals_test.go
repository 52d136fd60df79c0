package split

import (
	"net/netip"
	"testing"
)

func TestArrivalTableOrdersThePacketsOfOneRead(t *testing.T) {
	var table arrivalTable
	first, second := netip.MustParseAddrPort("10.1.0.7:1000"), netip.MustParseAddrPort("10.1.0.7:1001")
	if got := table.of(ms, first); got != ms {
		t.Errorf("without a packet, the bytes have arrived at %v, want now", got)
	}

	table.record(sec, first)
	table.record(sec, second)
	now := sec + maxRelayTime - ms
	if a, b := table.of(now, first), table.of(now, second); a != sec || b <= a || b > sec+ms {
		t.Errorf("the bytes have arrived at %v and %v, want %v and just after that", a, b, sec)
	}
	if now := sec + maxRelayTime; table.of(now, first) != now {
		t.Errorf("after %v, the bytes have arrived at %v, want now", maxRelayTime, table.of(now, first))
	}
}
