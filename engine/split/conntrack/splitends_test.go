package conntrack

import (
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers"
)

func TestLateACKOfASplitConnectionDoesNotCount(t *testing.T) {
	peersReset := tcp(remote, local, rst, 0, 0, 0)
	header.IPv4(peersReset.Packet).SetTTL(0)
	for name, end := range map[string]func(*Table){
		"closed here": func(table *Table) { table.Diverted(0, tcp(local, remote, fin|ack, 0, 0, 0)) },
		"reset there": func(table *Table) { table.Received(0, peersReset) },
		"reset here":  func(table *Table) { table.SplitEnded(0, local, remote) },
		"lost in a crash": func(table *Table) {
			table.Sent(0, tcp(local, remote, ack, 0, 0, 0), true, never)
			table.SplitLost(0, local, remote)
		},
	} {
		var table Table
		send := func(to netip.AddrPort, flags header.TCPFlags, want int) {
			t.Helper()
			table.Sent(time.Minute, tcp(local, to, flags, 0, 0, 0), true, never)
			if got := table.Mark(time.Minute, all); got != want {
				t.Errorf("%s: %d connections, want %d", name, got, want)
			}
		}

		end(&table)
		send(remote, ack, 0)
		subscriber := netip.AddrPortFrom(remote.Addr(), 1)
		send(subscriber, ack, 1)
		send(remote, syn|ack, 1)
		send(remote, ack, 2)
	}
}

func TestSplitEndsAreBounded(t *testing.T) {
	for gap, kept := range map[time.Duration]uint16{0: 2 * maxSplitEnds, splitEndTime - 1: 4, splitEndTime: 2} {
		var ends splitEnds
		for port := range kept + 1 {
			ends.add(time.Duration(port)*gap, parsers.FlowKey{SrcPort: port})
			if got := ends.has(parsers.FlowKey{}); got != (port < kept) {
				t.Fatalf("after %d more at gaps of %v, the first is known: %v", port, gap, got)
			}
		}
	}
}
