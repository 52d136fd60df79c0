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

// A rig is a stack that terminates, under testing/synctest, with servers at pipes and
// clients that are only segments.
type rig struct {
	*Stack
	terminator *Terminator
	clients    map[netip.AddrPort]*rawClient
	out        []byte
}

// A rawClient is what the stack has told a client.
type rawClient struct {
	from, to        netip.AddrPort
	seq, ack        uint32 // what the stack expects next; the end of what it has sent in order
	answered, reset bool
	got             int // bytes
}

// A pipeEnd is like a socket in that its two directions end one by one.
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

// client returns the one at an address and a port.
func (r *rig) client(addr netip.Addr, port int) *rawClient {
	from, server := netip.AddrPortFrom(addr, uint16(1024+port)), [...]netip.Addr{nettest.Server4, nettest.Server6}[familyIndex(addr)]
	if r.clients[from] == nil {
		r.clients[from] = &rawClient{from: from, to: netip.AddrPortFrom(server, 1883)}
	}
	return r.clients[from]
}

// segment returns a packet of the client; the numbers of s count from those that are due.
func (c *rawClient) segment(s nettest.Segment) []byte {
	s.Src, s.Dst, s.Seq, s.Ack = c.from.Addr(), c.to.Addr(), s.Seq+c.seq, s.Ack+c.ack
	p, at := s.Bytes(), [...]int{ip.MinIPv4, ip.MinIPv6}[familyIndex(s.Src)]
	header.TCP(p[at:]).SetSourcePort(c.from.Port())
	header.TCP(p[at:]).SetDestinationPort(c.to.Port())
	nettest.SetTCPChecksum(p, at)
	return p
}

// sleep lets time pass, and all goroutines come to rest. Those of gVisor's TCP wait in a way
// that synctest does not know as waiting, unless they are paused, which they are once they
// have nothing to do.
func (r *rig) sleep(d time.Duration) {
	resume := r.ip.PauseTCP()
	time.Sleep(d)
	synctest.Wait()
	resume()
}

// send puts packets into the stack, and tells the clients all that comes of it.
func (r *rig) send(packets ...[]byte) {
	r.Input(packets)
	r.sleep(0)
	r.sleep(0) // for segments that came while their connection was locked
	for size := []int{0}; r.ip.Stats().Queued > 0; {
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

// syn tells whether a client's SYN is answered with one.
func (r *rig) syn(c *rawClient) bool {
	r.send(c.segment(nettest.Segment{Flags: header.TCPFlagSyn, Options: []byte{2, 4, 1460 >> 8, 1460 & 255, 1, 3, 3, 4}}))
	return c.answered
}

// connect tells whether a client gets a connection. Its window is shut.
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
