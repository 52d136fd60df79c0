//go:build linux

package simulate

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// A ledger holds what comes out of one gateway against what went into the other.
type ledger struct {
	count     int                        // of packets that went in
	owed      map[string]int             // by a packet's bytes: how often it went in, less how often it came out
	flows     map[flow][]entry           // what went in after the flow's last that came out
	lanes     [tunnel.NumClasses][]entry // likewise
	delivered int                        // packets that came out
	dropped   int                        // packets after which a later one of their flow came out
}

type flow struct {
	src, dst netip.AddrPort
}

type entry struct {
	number int
	at     time.Duration
	packet string
}

// ports are a server's port for each lane.
var ports = [tunnel.NumClasses]uint16{tunnel.ClassMessages: 1883, tunnel.ClassBulk: 873}

func newLedger() *ledger { return &ledger{owed: map[string]int{}, flows: map[flow][]entry{}} }

func flowOf(packet []byte) (flow, tunnel.Class) {
	var h ip.Header
	must(h.Parse(packet))
	src, dst := h.Ports()
	f := flow{netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst)}
	if min(src, dst) == ports[tunnel.ClassBulk] {
		return f, tunnel.ClassBulk
	}
	return f, tunnel.ClassMessages
}

// describe says in a line what a packet is.
func describe(packet []byte) string {
	var h ip.Header
	must(h.Parse(packet))
	if h.Proto != ip.TCP {
		return fmt.Sprint("protocol ", h.Proto)
	}
	t := header.TCP(packet[header.IPv4MinimumSize:])
	if h.Version == 6 {
		t = packet[header.IPv6MinimumSize:]
	}
	return fmt.Sprintf("%d > %d [%v] seq %d, ack %d, window %d, %d bytes",
		t.SourcePort(), t.DestinationPort(), t.Flags(), t.SequenceNumber(), t.AckNumber(), t.WindowSize(), len(t.Payload()))
}

func (l *ledger) in(now time.Duration, packet []byte) {
	l.count++
	e := entry{l.count, now, string(packet)}
	f, class := flowOf(packet)
	l.owed[e.packet]++
	l.flows[f] = append(l.flows[f], e)
	l.lanes[class] = append(l.lanes[class], e)
}

// out returns the promise that a packet breaks by coming out, or "".
func (l *ledger) out(packet []byte) promise {
	switch n, ok := l.owed[string(packet)]; {
	case !ok:
		return wrongByte
	case n == 0:
		return twice
	}
	l.owed[string(packet)]--
	f, class := flowOf(packet)
	i := slices.IndexFunc(l.flows[f], func(e entry) bool { return e.packet == string(packet) })
	if i < 0 {
		return disorder
	}
	for len(l.lanes[class]) > 0 && l.lanes[class][0].number <= l.flows[f][i].number {
		l.lanes[class] = l.lanes[class][1:]
	}
	l.flows[f] = l.flows[f][i+1:]
	l.dropped += i
	l.delivered++
	return ""
}

// probe returns a UDP packet, unlike any before, that takes a lane from a site.
func probe(from *site, class int) []byte {
	packet := header.IPv4(make([]byte, header.IPv4MinimumSize+header.UDPMinimumSize))
	packet = binary.BigEndian.AppendUint32(packet, uint32(from.ledger.count))
	packet.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(packet)), TTL: 64, Protocol: uint8(header.UDPProtocolNumber),
		SrcAddr: addressOf(hostAddr(from.number, false)), DstAddr: addressOf(hostAddr(1-from.number, false)),
	})
	packet.SetChecksum(^packet.CalculateChecksum())
	header.UDP(packet.Payload()).Encode(&header.UDPFields{SrcPort: ports[class], DstPort: ports[class], Length: packet.PayloadLength()})
	return packet
}

func isProbe(packet []byte) bool {
	return header.IPVersion(packet) == 4 && header.IPv4(packet).TransportProtocol() == header.UDPProtocolNumber
}
