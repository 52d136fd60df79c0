//go:build !slim

package netstack

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// A script is a list of steps. Each has an 8-byte header and a body. The header holds the kind of step, the
// client, the TCP flags, the offsets from the expected sequence and acknowledgement numbers, the window, the
// number of option words and the body's length.
const (
	stepSegment  = iota
	stepLong     // stepLong is a segment whose payload is repeated.
	stepDatagram // stepDatagram is a UDP datagram from the client.
	stepError    // stepError is an ICMP error about a segment to the client.
	stepPacket   // stepPacket is the body, with corrected lengths and checksums.
	stepRaw      // stepRaw is the unchanged body.
	stepWait
	numSteps
)

func step(what, client byte, flags header.TCPFlags, body string) []byte {
	return append([]byte{what, client, byte(flags), 0, 0, 16, 0, byte(len(body))}, body...)
}

// withChecksums corrects the lengths and checksums of p, as far as it can be parsed.
func withChecksums(p []byte) []byte {
	switch v4 := header.IPv4(p); {
	case len(p) >= ip.MinIPv6 && p[0]>>4 == 6:
		header.IPv6(p).SetPayloadLength(uint16(len(p) - ip.MinIPv6))
	case len(p) >= ip.MinIPv4 && int(v4.HeaderLength()) <= len(p):
		v4.SetTotalLength(uint16(len(p)))
		v4.SetChecksum(0)
		v4.SetChecksum(^v4.CalculateChecksum())
	}
	var h ip.Header
	if h.Parse(p) != nil || h.Fragment.Part() {
		return p
	}
	b, at := h.Payload(), map[uint8]int{ip.TCP: 16, ip.UDP: 6, ip.ICMP: 2, ip.ICMPv6: 2}[h.Proto]
	if at == 0 || len(b) < at+2 {
		return p
	}
	sum := header.PseudoHeaderChecksum(tcpip.TransportProtocolNumber(h.Proto), h.Src(), h.Dst(), uint16(len(b)))
	switch h.Proto {
	case ip.ICMP:
		sum = 0
	case ip.UDP:
		header.UDP(b).SetLength(uint16(len(b)))
	}
	clear(b[at : at+2])
	binary.BigEndian.PutUint16(b[at:], ^checksum.Checksum(b, sum))
	return p
}

// datagram returns a UDP datagram from the client that ends in body.
func (c *rawClient) datagram(body []byte) []byte {
	p := c.segment(nettest.Segment{Payload: body}) // TCP and UDP have their ports at the same offsets.
	p[[...]int{9, 6}[familyIndex(c.from.Addr())]] = ip.UDP
	return withChecksums(p)
}

// play runs a script against a new stack with small limits, and checks that they hold. It returns the counters and
// the number of TCP bytes that clients received.
func play(t *testing.T, script []byte) (stats StackStats, got int) {
	synctest.Test(t, func(t *testing.T) {
		const memory, maxPending = 400 << 10, 2
		secure := netip.AddrPortFrom(nettest.Server4, 8883)
		r := newRig(t, memory, TerminateConfig{
			Limits: Limits{Pending: maxPending, Connections: 3, Sessions: 2},
			TLS:    map[netip.AddrPort]*TLSFront{secure: NewTLSFront(TLSFrontConfig{Config: func() *tls.Config { return new(tls.Config) }})},
		}, func(c net.Conn) { io.CopyBuffer(c, c, make([]byte, 2048)) })
		r.client(nettest.Client4, 3).to = secure
		for steps := 0; len(script) >= 8 && steps < 64; steps++ {
			end := min(len(script), 8+int(script[7]))
			r.step(script[:8], slices.Clone(script[8:end]))
			script = script[end:]
			stats = r.Stats()
			if stats.Memory.Held > memory*9/8 || pending(r.terminator) > maxPending {
				t.Fatalf("%d pending, %+v", pending(r.terminator), stats)
			}
		}
		for _, c := range r.clients {
			got += c.got
		}
		r.Close()
		time.Sleep(10 * time.Second) // Closed connections are reviewed every five seconds.
		if m := r.Stats().Memory; m.Held != 0 {
			t.Errorf("closed: %+v", m)
		}
	})
	return stats, got
}

// step runs one step of a script.
func (r *rig) step(head, body []byte) {
	c := r.client([...]netip.Addr{nettest.Client4, nettest.Client6}[head[1]&1], int(head[1]>>1&3))
	switch what := head[0] % numSteps; what {
	case stepSegment, stepLong:
		options, times := 4*min(int(head[6])%11, len(body)/4), 1+31*int(what)
		r.send(c.segment(nettest.Segment{
			Flags: header.TCPFlags(head[2]), Seq: uint32(int(int8(head[3])) * times), Ack: uint32(int8(head[4])), Window: uint16(head[5]) * uint16(head[5]),
			Options: body[:options], Payload: bytes.Repeat(body[options:], times),
		}))
	case stepDatagram:
		r.send(c.datagram(body))
	case stepError:
		back := rawClient{from: c.to, to: c.from, seq: c.ack}
		about := back.segment(nettest.Segment{})
		p := nettest.ICMP(c.from.Addr(), c.to.Addr(), head[2], append([]byte{0, 0, head[4], head[5]}, about...))
		p[len(p)-len(about)-7] = head[3] // the code
		r.send(withChecksums(p))
	case stepPacket:
		r.send(withChecksums(body))
	case stepRaw:
		r.send(body)
	case stepWait:
		r.sleep(time.Duration(head[2]) * time.Duration(head[2]) * time.Millisecond)
		r.send()
	}
}

// conversation returns the script of a client that connects, sends "hello" and closes.
func conversation(client byte) []byte {
	const ack = header.TCPFlagAck
	return slices.Concat(
		[]byte{stepSegment, client, byte(header.TCPFlagSyn), 0, 0, 16, 2, 8, 2, 4, 5, 0, 4, 2, 1, 1}, // MSS, SACK
		step(stepSegment, client, ack, ""), step(stepSegment, client, ack, "hello"), step(stepWait, 0, 40, ""),
		step(stepSegment, client, ack|header.TCPFlagFin, ""))
}

// Packets from the tunnel are not trusted.
func FuzzStack(f *testing.F) {
	f.Add(conversation(0))
	f.Add(append(conversation(1), step(stepError, 1, 2, "")...))
	f.Add(append(conversation(2), stepError, 2, 3, 4, 2, 0, 0, 0))
	f.Add(conversation(6))
	f.Add(step(stepDatagram, 1, 0, "hello"))
	f.Add(step(stepPacket, 0, 0, string(nettest.ICMP(nettest.Client4, nettest.Gateway4, 8, make([]byte, 20)))))
	f.Add(step(stepPacket, 0, 0, string(nettest.Segment{Src: nettest.Client6, Dst: nettest.Gateway6, Flags: header.TCPFlagSyn}.Bytes())))
	f.Add(step(stepPacket, 0, 0, string(nettest.Segment{More: true, NoDF: true, Payload: make([]byte, 4)}.Bytes())))
	f.Fuzz(func(t *testing.T, script []byte) { play(t, script) })
}

// The seeds of FuzzStack, and most of their one-bit mutations, get a reply from the server.
func TestFuzzStackReaches(t *testing.T) {
	for client := range byte(2) {
		if s, got := play(t, append(conversation(client), step(stepDatagram, client, 0, "")...)); s.Terminal.Opened != 2 || got != len("hello") {
			t.Errorf("client %d got %d bytes back: %+v", client, got, s)
		}
	}
	reached, all := 0, 8*len(conversation(0))
	for bit := range all {
		script := conversation(0)
		script[bit/8] ^= 1 << (bit % 8)
		if _, got := play(t, script); got > 0 {
			reached++
		}
	}
	t.Logf("%d of %d scripts with one bit changed get bytes back from the server", reached, all)
	if reached < all/2 {
		t.Fail()
	}
}
