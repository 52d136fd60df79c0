package conntrack

import (
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/parsers/ip"
)

const syn, ack, fin, rst = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagFin, header.TCPFlagRst

var local, remote = netip.MustParseAddrPort("10.2.0.10:1883"), netip.MustParseAddrPort("10.1.0.7:40000")

// tcp returns an IPv4 segment with some bytes of data.
func tcp(from, to netip.AddrPort, flags header.TCPFlags, seq, acked uint32, data int) *ip.Header {
	b := append(packettest.TCP(from, to), make([]byte, data)...)
	header.IPv4(b).SetTotalLength(uint16(len(b)))
	header.TCP(b[header.IPv4MinimumSize:]).Encode(&header.TCPFields{
		SrcPort: from.Port(), DstPort: to.Port(), SeqNum: seq, AckNum: acked, DataOffset: header.TCPMinimumSize, Flags: flags,
	})
	return packettest.Header(b)
}

func all(_, _ netip.AddrPort) bool   { return true }
func never(_, _ netip.AddrPort) bool { return false }

func TestWhatCounts(t *testing.T) {
	type step struct {
		flags               header.TCPFlags
		received, splitting bool
	}
	for name, c := range map[string]struct {
		steps []step
		want  int
	}{
		"seen in mid-life":       {[]step{{flags: ack, splitting: true}}, 1},
		"opened before":          {[]step{{flags: syn | ack}, {flags: ack, splitting: true}}, 1},
		"never answered":         {[]step{{flags: syn}}, 0},
		"passed by split mode":   {[]step{{flags: syn, splitting: true}, {flags: ack}}, 0},
		"closed here":            {[]step{{flags: ack}, {flags: fin | ack}, {flags: ack}}, 0},
		"closed there":           {[]step{{flags: ack}, {flags: fin | ack, received: true}, {flags: ack}}, 0},
		"first seen at its FIN":  {[]step{{flags: fin | ack, received: true}, {flags: ack}}, 0},
		"reset there":            {[]step{{flags: ack}, {flags: rst, received: true}}, 0},
		"the same ports again":   {[]step{{flags: rst}, {flags: syn}, {flags: ack}}, 1},
		"only the peer has sent": {[]step{{flags: ack, received: true}}, 0},
	} {
		var table Table
		for _, s := range c.steps {
			if s.received {
				table.Received(0, tcp(remote, local, s.flags, 0, 0, 0))
			} else {
				table.Sent(0, tcp(local, remote, s.flags, 0, 0, 0), true, func(_, _ netip.AddrPort) bool { return s.splitting })
			}
		}
		if got := table.Count(0, all); got != c.want {
			t.Errorf("%s: %d connections, want %d", name, got, c.want)
		}
	}
}

func TestTakeKnowsWhatBothHostsExpect(t *testing.T) {
	var table Table
	const seq = 1<<32 - 15
	table.Sent(0, tcp(local, remote, ack, seq, 70, 10), true, never)
	table.Sent(0, tcp(local, remote, ack, seq+10, 70, 10), true, never)
	table.Sent(0, tcp(local, remote, ack, seq, 77, 10), true, never) // This is a retransmission.
	if n := table.Mark(0, func(_, _ netip.AddrPort) bool { return false }); n != 0 {
		t.Errorf("%d connections are marked although split mode covers none", n)
	}
	if c, ok := table.Take(0); ok {
		t.Errorf("%+v is taken without a mark", c)
	}
	table.Mark(0, all)
	if got, _ := table.Take(0); got != (Conn{Local: local, Remote: remote, LocalExpects: 77, RemoteExpects: 5}) {
		t.Errorf("got %+v", got)
	}
	if _, ok := table.Take(0); ok || table.Count(0, all) != 0 {
		t.Error("the connection is still there")
	}
}

func TestBounds(t *testing.T) {
	var table Table
	send := func(now time.Duration, port uint16, flags header.TCPFlags) {
		table.Sent(now, tcp(local, netip.AddrPortFrom(remote.Addr(), port), flags, 0, 0, 0), true, never)
	}
	want := func(now time.Duration, n int) {
		t.Helper()
		if got := table.Count(now, all); got != n {
			t.Errorf("%d connections after %v, want %d", got, now, n)
		}
	}
	for port := range uint16(maxConns + 1) {
		send(0, port, ack)
	}
	want(0, maxConns)
	send(0, 0, fin)
	send(closedTimeout-sweepInterval, maxConns, ack)
	want(closedTimeout-sweepInterval, maxConns-1)
	send(closedTimeout, maxConns, ack)
	want(idleTimeout-1, maxConns)
	want(idleTimeout, 1)
}

func TestUnknownFINsTakeLittleRoom(t *testing.T) {
	const splitMode, packetMode = 0, 64
	for hopLimit, want := range map[uint8]int{splitMode: 0, packetMode: maxForOthers} {
		var table Table
		for port := range uint16(maxForOthers + 1) {
			h := tcp(netip.AddrPortFrom(remote.Addr(), port), local, fin|ack, 0, 0, 0)
			header.IPv4(h.Packet).SetTTL(hopLimit)
			table.Received(0, h)
		}
		if got := len(table.conns); got != want {
			t.Errorf("with a hop limit of %d, the table has %d entries, want %d", hopLimit, got, want)
		}
	}
}

func TestSentDoesNotAllocate(t *testing.T) {
	var table Table
	h := tcp(local, remote, ack, 0, 0, 10)
	if n := testing.AllocsPerRun(100, func() { table.Sent(0, h, true, never) }); n != 0 {
		t.Errorf("%v allocations for each packet", n)
	}
}

func TestOtherPortsLeaveRoomForBrokers(t *testing.T) {
	var table Table
	for port := range uint16(maxForOthers + 1) {
		table.Sent(0, tcp(local, netip.AddrPortFrom(remote.Addr(), port), ack, 0, 0, 0), false, never)
	}
	others := table.Count(0, all)
	table.Sent(0, tcp(local, remote, ack, 0, 0, 0), true, never)
	if total := table.Count(0, all); others != maxForOthers || total != others+1 {
		t.Errorf("the table has %d connections, and %d with a broker's", others, total)
	}
}
