//go:build !slim

package netstack

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// A rig runs a Terminator under testing/synctest. Its servers are on pipes, and its clients are hand-made
// segments.
type rig struct {
	*Stack
	terminator *Terminator
	clients    map[netip.AddrPort]*rawClient
	out        []byte
}

// A rawClient records what the stack has sent to one client.
type rawClient struct {
	from, to        netip.AddrPort
	seq, ack        uint32 // These are the sequence and acknowledgement numbers of the client's next segment.
	answered, reset bool
	got             int // bytes
}

// A pipeEnd accepts CloseWrite, so that a half-close does not end both directions.
type pipeEnd struct{ net.Conn }

func (pipeEnd) CloseWrite() error { return nil }

// newRig calls server for each connection, in a goroutine of its own.
func newRig(t *testing.T, memory int64, cfg TerminateConfig, server func(net.Conn)) *rig {
	r := &rig{clients: map[netip.AddrPort]*rawClient{}, out: make([]byte, DefaultMTU)}
	r.Stack = newTestStack(t, StackConfig{Memory: memory, Queue: 1 << 13, Addresses: []netip.Prefix{netip.PrefixFrom(nettest.Gateway4, 24), netip.PrefixFrom(nettest.Gateway6, 64)}})
	cfg.Prefixes = nettest.Prefixes("10.2.0.0/24", "fd02::/64")
	cfg.Dial = func(context.Context, string, netip.AddrPort) (net.Conn, error) {
		near, far := net.Pipe()
		go server(far)
		return pipeEnd{near}, nil
	}
	var err error
	if r.terminator, err = r.Terminate(cfg); err != nil {
		t.Fatal(err)
	}
	return r
}

// client returns the client with the given address and port, and creates it if necessary.
func (r *rig) client(addr netip.Addr, port int) *rawClient {
	from, server := netip.AddrPortFrom(addr, uint16(1024+port)), [...]netip.Addr{nettest.Server4, nettest.Server6}[familyIndex(addr)]
	if r.clients[from] == nil {
		r.clients[from] = &rawClient{from: from, to: netip.AddrPortFrom(server, 1883)}
	}
	return r.clients[from]
}

// segment returns a packet from the client. The Seq and Ack of s are relative to the expected ones.
func (c *rawClient) segment(s nettest.Segment) []byte {
	s.Src, s.Dst, s.Seq, s.Ack = c.from.Addr(), c.to.Addr(), s.Seq+c.seq, s.Ack+c.ack
	p, at := s.Bytes(), [...]int{ip.MinIPv4, ip.MinIPv6}[familyIndex(s.Src)]
	header.TCP(p[at:]).SetSourcePort(c.from.Port())
	header.TCP(p[at:]).SetDestinationPort(c.to.Port())
	nettest.SetTCPChecksum(p, at)
	return p
}

// sleep advances virtual time, and waits until all goroutines are blocked.
func (r *rig) sleep(d time.Duration) {
	resume := r.ip.PauseTCP()
	synctest.Sleep(d)
	resume()
}

// send delivers packets to the stack, and updates the clients with its replies.
func (r *rig) send(packets ...[]byte) {
	r.Input(packets)
	r.sleep(0)
	r.sleep(0) // This processes segments that arrived while their connection was locked.
	for size := []int{0}; r.ip.Stats().HasQueued; {
		r.Read([][]byte{r.out}, size)
		var h ip.Header
		if h.Parse(r.out[:size[0]]) != nil || h.Proto != ip.TCP || h.Fragment.Part() {
			continue
		}
		s := header.TCP(h.Payload())
		switch c := r.clients[netip.AddrPortFrom(h.Dst(), s.DestinationPort())]; {
		case c == nil:
		case s.Flags().Contains(header.TCPFlagRst):
			c.reset = true
		case s.Flags().Contains(header.TCPFlagSyn):
			c.answered, c.seq, c.ack = true, s.AckNumber(), s.SequenceNumber()+1
		default:
			c.seq = s.AckNumber()
			if s.SequenceNumber() == c.ack {
				c.got += len(s.Payload())
				c.ack += uint32(len(s.Payload())) + uint32(s.Flags()&header.TCPFlagFin)
			}
		}
	}
}

// syn sends a client's SYN and reports whether it got a SYN-ACK.
func (r *rig) syn(c *rawClient) bool {
	r.send(c.segment(nettest.Segment{Flags: header.TCPFlagSyn, Options: []byte{2, 4, 1460 >> 8, 1460 & 255, 1, 3, 3, 4}}))
	return c.answered
}

// connect completes a client's handshake with a zero window, and reports whether it succeeded.
func (r *rig) connect(c *rawClient) bool {
	if r.syn(c) {
		r.send(c.segment(nettest.Segment{Flags: header.TCPFlagAck}))
	}
	return c.answered
}

// pending returns how many clients of t are still being set up.
func pending(t *Terminator) int {
	n, _, _ := t.listener.Pending()
	return n
}
