package lanecore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// bareAck returns a TCP segment without payload from a host at the given end.
func bareAck(end int) []byte {
	ip := header.IPv4(udpPacket(end, 0, string(make([]byte, header.TCPMinimumSize-header.UDPMinimumSize))))
	ip[9] = uint8(header.TCPProtocolNumber)
	ip.SetChecksum(0)
	ip.SetChecksum(^ip.CalculateChecksum())
	tcp := header.TCP(ip.Payload())
	tcp.Encode(&header.TCPFields{SrcPort: 4000, DstPort: 4001, SeqNum: 1, AckNum: 1, DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagAck, WindowSize: 1000})
	pseudo := header.PseudoHeaderChecksum(header.TCPProtocolNumber, ip.SourceAddress(), ip.DestinationAddress(), header.TCPMinimumSize)
	tcp.SetChecksum(^checksum.Checksum(tcp, pseudo))
	return ip
}

func TestAcksOfATransfer(t *testing.T) {
	const ackWait, queueing = 20 * ms, 80 * ms
	for received, want := range map[int]time.Duration{smallFrame - 1: ackWait, smallFrame: queueing, largeFrame - 1: queueing, largeFrame: 0} {
		e := newScript(t, func(c *Config) { c.Datagrams, c.Path = false, tunnel.Path{RTT: 300*ms + queueing, MinRTT: 300 * ms} }).ends[a]
		e.Retime(&aggregate.Config{AckWait: 4 * ackWait, Metered: true}) // A lone ACK waits for a quarter of that.
		e.Decoded(0, Frame{Size: received, Packets: 1})
		if err := e.Add(0, bareAck(a)); err != nil {
			t.Fatal(err)
		}
		if at, _ := e.FrameDue(); at != want {
			t.Errorf("after %d bytes, the ACK is due at %v, want %v", received, at, want)
		}
	}
}

// A frame is decoded only when all of it has arrived, so a small packet must not share one with a transfer.
func TestSparsePacketPrecedesATransfersFrame(t *testing.T) {
	s := newScript(t, func(c *Config) { c.Datagrams, c.Path, c.Stall = false, slowPath, 0 })
	s.send(a, 1400, 1400)
	s.send(a, 1400, 1400, 1400)
	s.queues[a].packets = append(s.queues[a].packets, Packet{s.now, s.packet(a, 10)})
	s.setPath(a, slowPath, true)
	if want := []string{"0s a: 2 by stream", "0s a: 1 by stream", "0s a: 2 by stream"}; !slices.Equal(s.log, want) {
		t.Errorf("the frames are %q, want %q", s.log, want)
	}
}

// After a turn, large messages are taken from the queue one by one. That must not leave sparse packets behind.
func TestAllSparsePacketsPrecedeATransfersFrameAfterATurn(t *testing.T) {
	s := newScript(t, func(c *Config) { c.Datagrams, c.Path, c.Stall = false, slowPath, 0 })
	s.ends[a].turns.expectedUntil = turnMemory
	s.send(a, 1400, 1400)
	s.send(a, 1400, 1400, 1400)
	for range 3 {
		s.queues[a].packets = append(s.queues[a].packets, Packet{s.now, s.packet(a, 10)})
	}
	s.setPath(a, slowPath, true)
	if want := []string{"0s a: 2 by stream", "0s a: 3 by stream", "0s a: 2 by stream"}; !slices.Equal(s.log, want) {
		t.Errorf("the frames are %q, want %q", s.log, want)
	}
}

func TestSparseSegmentsHaveTheirOwnFrameBehindAPolicer(t *testing.T) {
	for isPoliced, want := range map[bool][]string{false: {"0s a: 2 by stream"}, true: {"0s a: 1 by stream", "0s a: 1 by stream"}} {
		s := newScript(t, func(c *Config) { c.Datagrams, c.Path.Policed, c.Stall = false, isPoliced, 0 })
		s.ends[a].BeginSplit(&s.streams[a], false)
		s.streams[a].segments = [][]byte{s.packet(a, 10), s.packet(a, 1000)}
		s.poll(a)
		if !slices.Equal(s.log, want) {
			t.Errorf("with Policed = %v, the frames are %q, want %q", isPoliced, s.log, want)
		}
	}
}

// The codec can refer to an earlier login's token only if one frame has all of its pieces.
func TestLongTokenStaysInOneFrameOnASlowLink(t *testing.T) {
	const size, segments = 1400, 4
	login := []byte(`CONNECT {"auth_token":"` + strings.Repeat("a", segments*size-100) + "\"}\r\n")
	s := newScript(t, func(c *Config) { c.Datagrams, c.Path, c.Stall = false, slowPath, 0 })
	seq := uint32(0)
	for piece := range slices.Chunk(login, size) {
		segment := codectest.Segment{Seq: seq, Flags: parsers.FlagACK, Payload: piece}
		s.queues[a].packets = append(s.queues[a].packets, Packet{s.now, segment.Packet()})
		seq += size
	}

	s.poll(a)
	if want := []string{"0s a: 4 by stream"}; !slices.Equal(s.log, want) {
		t.Errorf("the frames are %q, want %q", s.log, want)
	}
}
