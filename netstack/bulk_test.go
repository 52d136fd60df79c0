//go:build linux && !slim

package netstack

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// A kernel socket talks to a stack through a TUN interface. The MSS is so small that one offloaded segment splits
// into more packets than one Read returns.
func TestTUNBulk(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		for _, mss := range []int{0, 88} {
			t.Run(fmt.Sprintf("mss=%d", mss), func(t *testing.T) { bulk(t, offload, mss) })
		}
	})
}

func bulk(t *testing.T, offload bool, mss int) {
	server := kernel.serve(t, echo) // in the test process's own namespace
	nettest.EnterNamespace(t)
	d, err := OpenTUN(TUNConfig{Addresses: nettest.Prefixes("10.99.0.1/24"), Offload: offload})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.AddRoute(netip.MustParsePrefix("10.2.0.0/24")); err != nil {
		t.Fatal(err)
	}
	s := newTestStack(t, StackConfig{})
	if _, err := s.Terminate(TerminateConfig{
		Prefixes: nettest.Prefixes("10.2.0.0/24"),
		Map:      func(netip.AddrPort) netip.AddrPort { return server },
	}); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(func() { d.Close(); s.Close() })
	seen := &checkedPort{Port: d, t: t, mtu: DefaultMTU}
	running.Go(func() { pump(seen, s) })
	running.Go(func() { pump(s, d) })

	dialer := net.Dialer{Timeout: 5 * time.Second, Control: func(_, _ string, raw syscall.RawConn) error {
		if mss == 0 {
			return nil
		}
		return raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, mss) })
	}}
	c, err := dialer.Dial("tcp", netip.AddrPortFrom(nettest.Server4, 1883).String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	if mss != 0 {
		data = data[:1<<18]
	}
	go func() {
		c.Write(data)
		c.(*net.TCPConn).CloseWrite()
	}()
	back, err := io.ReadAll(stallReader{c})
	if err != nil || !bytes.Equal(back, data) {
		t.Errorf("%d bytes of %d came back, %v", len(back), len(data), err)
	}
	if stats := d.Stats(); stats.Unsplit != 0 || stats.Refused != 0 {
		t.Errorf("the interface's counters are %+v, want no packet unsplit or refused", stats)
	}
	if most := seen.most.Load(); offload && most < 2 {
		t.Errorf("%d packets in a read at most", most)
	}
}

// A stallReader fails if no byte arrives for 20 s, however slowly a busy machine moves the others.
type stallReader struct{ conn net.Conn }

func (r stallReader) Read(b []byte) (int, error) {
	r.conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	return r.conn.Read(b)
}

// checkedPort checks that Read returns complete, valid packets.
type checkedPort struct {
	nettest.Port
	t    *testing.T
	mtu  int
	most atomic.Int64
}

func (p *checkedPort) Read(bufs [][]byte, sizes []int) (int, error) {
	n, err := p.Port.Read(bufs, sizes)
	p.most.Store(max(p.most.Load(), int64(n)))
	for i := range n {
		b := bufs[i][:sizes[i]]
		if b[0]>>4 != 4 || b[9] != ip.TCP {
			continue
		}
		h := header.IPv4(b)
		sum := header.PseudoHeaderChecksum(tcpip.TransportProtocolNumber(ip.TCP), h.SourceAddress(), h.DestinationAddress(), h.PayloadLength())
		if len(b) > p.mtu || !h.IsValid(len(b)) || !h.IsChecksumValid() || checksum.Checksum(h.Payload(), sum) != 0xFFFF {
			p.t.Errorf("packet of %d bytes is not finished: % x", len(b), b[:40])
		}
	}
	return n, err
}
