package conntrack

import (
	"net/netip"
	"slices"
	"testing"
)

func TestTakeClientsTakesOnlyOneServersOpenConnections(t *testing.T) {
	otherServer := netip.AddrPortFrom(local.Addr(), 22)
	closedClient := netip.AddrPortFrom(remote.Addr(), 40001)
	var table Table
	table.Sent(0, tcp(local, remote, ack, 5, 70, 10), true, never)
	table.Sent(0, tcp(otherServer, remote, ack, 5, 70, 10), true, never)
	table.Sent(0, tcp(local, closedClient, fin|ack, 5, 70, 0), true, never)

	had := table.HasClients(local)
	want := []Conn{{Local: local, Remote: remote, LocalExpects: 70, RemoteExpects: 15}}
	if got := table.TakeClients(0, local); !had || !slices.Equal(got, want) {
		t.Errorf("HasClients is %v, and the clients are %v; want true and %v", had, got, want)
	}
	if got, other := table.HasClients(local), table.HasClients(otherServer); got || !other {
		t.Errorf("afterwards, HasClients is %v, and %v for another server; want false and true", got, other)
	}
}
