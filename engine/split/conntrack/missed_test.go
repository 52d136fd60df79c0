package conntrack

import (
	"net/netip"
	"testing"
	"time"
)

func TestMissedConnections(t *testing.T) {
	var table Table
	splitting := func(_, _ netip.AddrPort) bool { return true }
	want := func(now, lastSplit time.Duration, n int) {
		t.Helper()
		here, there := table.Missed(now, lastSplit, all)
		if here.Count != 0 || there.Count != n || n > 0 && (there.Client != remote || there.Server != local) {
			t.Errorf("got %+v and %+v, want %d there", here, there, n)
		}
	}
	probe := netip.AddrPortFrom(remote.Addr(), 12000)
	table.Sent(1, tcp(local, probe, syn|ack, 0, 0, 0), true, splitting)
	table.Sent(1, tcp(local, probe, ack, 0, 0, 4), true, splitting)
	table.Sent(1, tcp(local, remote, syn|ack, 0, 0, 0), true, splitting)
	want(1, 0, 0)
	table.Sent(1, tcp(local, remote, ack, 0, 0, 4), true, splitting)
	want(2*missTime, 2, 1)
	table.Sent(1, tcp(local, remote, fin|ack, 0, 0, 0), true, splitting)
	want(missTime, 0, 1)
	want(missTime+1, 0, 0)
	want(2, 2, 0)
}

func TestMissedHasTheTimeOfTheHandshake(t *testing.T) {
	var table Table
	table.Sent(time.Minute, tcp(local, remote, syn|ack, 0, 0, 0), true, all)
	table.Sent(time.Hour, tcp(local, remote, ack, 0, 0, 4), true, all)
	if _, there := table.Missed(time.Hour, 0, all); there.Began != time.Minute {
		t.Errorf("got %+v", there)
	}
}
