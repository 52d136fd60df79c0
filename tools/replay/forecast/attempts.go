package forecast

import (
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// supportPorts has the ports of DNS, DHCP, NTP and mDNS, which a device also uses while its broker is unreachable.
var supportPorts = []uint16{53, 67, 68, 123, 546, 547, 5353}

// minSYNs is how many SYNs show that a server does not answer. Fewer may be strays, or have come as the capture ended.
const minSYNs = 3

// An attemptMeter finds out whether a capture shows failed attempts to connect in place of a site's usual traffic.
type attemptMeter struct {
	// syns counts the SYNs, and toBrokers and toOthers count their bytes.
	syns                uint64
	toBrokers, toOthers uint64
	// brokerDistance is the distance of the farthest broker that was sent a SYN.
	brokerDistance distance
	// traffic counts the bytes that may belong to a working application, by their distance.
	traffic [remote + 1]uint64
	// hasBrokerTraffic marks the distances at which a broker has more than attempts.
	hasBrokerTraffic [remote + 1]bool

	hasConnection bool
}

// add takes a packet whose hosts are at the distance d.
func (m *attemptMeter) add(p packet, isBroker bool, d distance) {
	var flags header.TCPFlags
	if p.tcp != nil {
		flags = p.tcp.Flags()
	}
	isAttempt := flags&(header.TCPFlagSyn|header.TCPFlagAck) == header.TCPFlagSyn
	isICMP := p.server.proto == uint8(header.ICMPv4ProtocolNumber) ||
		p.server.proto == uint8(header.ICMPv6ProtocolNumber)
	isSupport := !isBroker && slices.Contains(supportPorts, p.server.Port())

	switch {
	case flags.Contains(header.TCPFlagRst), isICMP, isSupport:
	case isAttempt && isBroker:
		m.syns++
		m.toBrokers += uint64(p.size)
		m.brokerDistance = max(m.brokerDistance, d)
	case isAttempt:
		m.syns++
		m.toOthers += uint64(p.size)
	default:
		m.traffic[d] += uint64(p.size)
		m.hasBrokerTraffic[d] = m.hasBrokerTraffic[d] || isBroker
		m.hasConnection = m.hasConnection || p.server.proto == ip.TCP
	}
}

// isUnanswered reports whether no broker as far away as the attempts has answered, and the attempts outweigh the other traffic.
func (m *attemptMeter) isUnanswered() bool {
	var traffic uint64
	for _, bytes := range m.traffic[m.brokerDistance:] { // Nearer traffic would be local if the broker answered.
		traffic += bytes
	}
	switch {
	case m.syns < minSYNs, slices.Contains(m.hasBrokerTraffic[m.brokerDistance:], true):
		return false
	case slices.Contains(m.hasBrokerTraffic[:], true): // The forecast is for a nearer broker, which does answer.
		for _, bytes := range m.traffic[:m.brokerDistance] {
			traffic += bytes
		}
		return m.toBrokers > traffic
	case m.hasConnection: // That connection may have a broker that was not recognised.
		return m.toBrokers > traffic
	}
	return m.toBrokers+m.toOthers > traffic
}
