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

// A packetLog compares the packets that leave one gateway with those that entered the other.
type packetLog struct {
	count     int                        // count is the number of packets that entered.
	owed      map[string]int             // owed maps a packet's bytes to the copies that have entered but not left.
	flows     map[flow][]entry           // flows holds the packets that entered after each flow's last delivered one.
	lanes     [tunnel.NumClasses][]entry // lanes holds the same for each lane.
	delivered int                        // delivered counts the packets that left.
	dropped   int                        // dropped counts those that a later packet of their flow has overtaken.
}

type flow struct {
	src, dst netip.AddrPort
}

type entry struct {
	number int
	at     time.Duration
	packet string
}

// ports holds a server port for each lane.
var ports = [tunnel.NumClasses]uint16{tunnel.ClassMessages: 1883, tunnel.ClassBulk: 873}

func newPacketLog() *packetLog { return &packetLog{owed: map[string]int{}, flows: map[flow][]entry{}} }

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

// describe returns a one-line description of a packet.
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

func (l *packetLog) in(now time.Duration, packet []byte) {
	l.count++
	e := entry{l.count, now, string(packet)}
	f, class := flowOf(packet)
	l.owed[e.packet]++
	l.flows[f] = append(l.flows[f], e)
	l.lanes[class] = append(l.lanes[class], e)
}

// out records a packet that leaves. It returns the promise that this breaks, or "".
func (l *packetLog) out(packet []byte) promise {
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

// probe returns a unique UDP packet from a site that travels on the given lane.
func probe(from *site, class int) []byte {
	packet := header.IPv4(make([]byte, header.IPv4MinimumSize+header.UDPMinimumSize))
	packet = binary.BigEndian.AppendUint32(packet, uint32(from.packetLog.count))
	packet.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(packet)), TTL: 64, Protocol: uint8(header.UDPProtocolNumber),
		SrcAddr: hostAddr(from.number, false), DstAddr: hostAddr(1-from.number, false),
	})
	packet.SetChecksum(^packet.CalculateChecksum())
	header.UDP(packet.Payload()).Encode(&header.UDPFields{SrcPort: ports[class], DstPort: ports[class], Length: packet.PayloadLength()})
	return packet
}

// isProbe recognises a probe by its equal ports.
func isProbe(packet []byte) bool {
	var h ip.Header
	_ = h.Parse(packet) // A damaged packet is no probe.
	src, dst := h.Ports()
	return h.Proto == ip.UDP && src == dst
}
