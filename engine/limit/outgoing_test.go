package limit

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/parsers/ip"
)

// A caller is a host at this end that opens flows from its ports to one server behind the peer.
type caller struct {
	*testing.T
	flows Outgoing
	proto byte
}

func (c *caller) packet(port int, flags header.TCPFlags, isReply bool) *ip.Header {
	src, dst := netip.AddrPortFrom(netip.MustParseAddr("10.2.0.10"), uint16(port)), netip.MustParseAddrPort("10.1.0.7:5683")
	if isReply {
		src, dst = dst, src
	}
	b := packettest.Set(packettest.TCP(src, dst), header.IPv4MinimumSize+header.TCPFlagsOffset, byte(flags))
	return packettest.Header(packettest.Set(b, 9, c.proto))
}

func (c *caller) send(now time.Duration, port int, flags header.TCPFlags) {
	c.flows.Sent(now, c.packet(port, flags, false), func() bool { return true })
}

// want checks whether a packet to a port is let in.
func (c *caller) want(now time.Duration, port int, flags header.TCPFlags, want bool) {
	c.Helper()
	h := c.packet(port, flags, true)
	got := c.flows.IsReply(now, h)
	if got != want {
		c.Errorf("at %v, a packet with %v to port %d: IsReply is %v", now, flags, port, got)
	}
	if got {
		c.flows.Received(now, h)
	}
}

func (c *caller) connect(port int) {
	c.Helper()
	c.send(0, port, header.TCPFlagSyn)
	c.want(0, port, header.TCPFlagSyn|header.TCPFlagAck, true)
}

func TestOutgoingDatagramsExpire(t *testing.T) {
	c := &caller{T: t, proto: ip.UDP}
	c.want(0, 1, 0, false)
	for port := 1; port <= 3; port++ {
		c.send(0, port, 0)
	}
	c.want(briefTime, 1, 0, true)
	c.want(2*briefTime-1, 2, 0, true)
	c.want(2*briefTime, 3, 0, false)
	c.want(2*briefTime, 1, 0, true) // Its reply has kept it alive.
	c.want(4*briefTime, 1, 0, false)
}

func TestOutgoingFlowsAreBounded(t *testing.T) {
	for _, proto := range []byte{ip.UDP, ip.TCP} {
		for flows, isKept := range map[int]bool{2 * maxGeneration: true, 2*maxGeneration + 1: false} {
			c := &caller{T: t, proto: proto}
			for port := 1; port <= flows; port++ {
				c.connect(port)
			}
			c.want(0, 1, header.TCPFlagAck, isKept)
			c.want(0, flows, header.TCPFlagAck, true)
		}
	}
}

func TestOutgoingConnectionLastsUntilItsEnd(t *testing.T) {
	const week = 7 * 24 * time.Hour
	const open, closed, reset, unanswered, served = 1, 2, 3, 4, 5
	c := &caller{T: t, proto: ip.TCP}
	for _, port := range []int{open, closed, reset} {
		c.connect(port)
	}
	for port := range 3 * maxGeneration {
		c.send(0, 1000+port, header.TCPFlagSyn)
	}
	c.send(0, unanswered, header.TCPFlagSyn)
	c.send(0, served, header.TCPFlagSyn|header.TCPFlagAck)
	c.send(0, served, header.TCPFlagAck)
	c.want(0, served, header.TCPFlagAck, false)
	c.want(0, open, header.TCPFlagSyn, false)

	c.want(week, unanswered, header.TCPFlagAck, false)
	c.send(week, closed, header.TCPFlagFin|header.TCPFlagAck)
	c.want(week, closed, header.TCPFlagFin|header.TCPFlagAck, true)
	c.want(week, reset, header.TCPFlagRst, true)

	c.want(2*week, open, header.TCPFlagAck, true)
	c.want(2*week, closed, header.TCPFlagAck, false)
	c.want(2*week, reset, header.TCPFlagAck, false)
}

func TestLaterFragmentFollowsAReply(t *testing.T) {
	c := &caller{T: t, proto: ip.UDP}
	fragment := func(port int, field uint16) bool {
		b := c.packet(port, 0, true).Packet
		binary.BigEndian.PutUint16(b[6:], field)
		return c.flows.IsReply(0, packettest.Header(b))
	}
	const first, later = 0x2000, 3
	c.send(0, 1, 0)
	got := [...]bool{fragment(2, first), fragment(1, later), fragment(1, first), fragment(1, later)}
	if got != [...]bool{false, false, true, true} {
		t.Errorf("the results for the four fragments are %v, want only the last two true", got)
	}
}

func TestConnectionWithoutPackets(t *testing.T) {
	for from, to := range map[string]string{"10.2.0.10:40000": "10.1.0.7:1883", "[fd02::10]:40000": "[fd01::7]:1883"} {
		client, server := netip.MustParseAddrPort(from), netip.MustParseAddrPort(to)
		reset := packettest.Header(packettest.TCP(server, client))
		header.TCP(reset.Payload()).SetFlags(uint8(header.TCPFlagRst))
		var flows Outgoing
		flows.SetConnection(0, client, server, true)
		if !flows.IsReply(time.Hour, reset) {
			t.Errorf("%s: the open connection has expired", from)
		}
		flows.SetConnection(time.Hour, client, server, false)
		if !flows.IsReply(time.Hour+briefTime, reset) || flows.IsReply(2*time.Hour, reset) {
			t.Errorf("%s: the closed connection does not last for a brief time", from)
		}
	}
}
