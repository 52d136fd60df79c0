package doctor

import (
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A fakePath leads to a server that closes the connection once it has read a ClientHello. The zero
// value refuses connections.
type fakePath struct {
	open    bool
	carries int // Larger packets vanish.
	known   int // known is the path MTU that the kernel has learnt.
}

func (p fakePath) PathMTU(net.Addr) int { return p.known }

func (p fakePath) DialTCP(_ context.Context, _ string, mss int) (tunnel.TCPConn, error) {
	if !p.open {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if n, _ := far.Read(make([]byte, 4096)); min(n, mss)+40 > p.carries {
			io.Copy(io.Discard, far)
		}
	}()
	return pipeConn{Conn: near}, nil
}

type pipeConn struct{ net.Conn }

func (pipeConn) CloseWrite() error                            { return nil }
func (pipeConn) SetLinger(int) error                          { return nil }
func (pipeConn) SetKeepAliveConfig(net.KeepAliveConfig) error { return nil }
func (pipeConn) Info() (tunnel.TCPInfo, bool)                 { return tunnel.TCPInfo{}, false }

func TestPathMTUIsNotBlamedOnFirewalls(t *testing.T) {
	const firewall, hole = "through all firewalls", "answers small packets but not large ones"
	quic := []string{"quic"}
	for name, test := range map[string]struct {
		path     fakePath
		carriers []string
		want     string
	}{
		"blocked":             {fakePath{}, nil, firewall},
		"black hole":          {fakePath{open: true, carries: fullSegment + 39}, nil, hole},
		"wide enough":         {fakePath{open: true, carries: fullSegment + 40}, nil, firewall},
		"silent server":       {fakePath{open: true}, nil, firewall},
		"known MTU":           {fakePath{known: quicMTU - 1}, quic, "it is 1227 on the way to"},
		"known MTU fits":      {fakePath{known: quicMTU}, quic, firewall},
		"known MTU, with TCP": {fakePath{known: 1000}, nil, firewall},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			d := &doctor{
				host: &host{links: test.path}, out: &out,
				cfg:     &engine.Config{Carrier: test.carriers, Peers: []engine.Peer{{Name: "hub", Endpoint: "127.0.0.1:9"}}},
				running: &engine.Status{Peers: []status.Peer{{Name: "hub", Error: "no answer"}}},
			}
			d.checkPeers(t.Context())
			if got := out.String(); !strings.Contains(got, test.want) || strings.Contains(got, firewall) == strings.Contains(got, "path MTU") {
				t.Errorf("%s: want %q in\n%s", name, test.want, got)
			}
		})
	}
}
