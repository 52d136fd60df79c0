//go:build !slim

package netstack

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// A SYN is not answered until the server has been dialled. It then gets a reset if the server refuses, or an ICMP
// error if the dial times out.
func TestSYN(t *testing.T) {
	nettest.NoLeaks(t)
	for _, tt := range []struct {
		name string
		err  error
	}{{"refused", unix.ECONNREFUSED}, {"no answer", context.DeadlineExceeded}} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := newTestStack(t, StackConfig{Addresses: []netip.Prefix{netip.PrefixFrom(nettest.Gateway4, 24)}})
				asked := make(chan netip.AddrPort, 4)
				answer := make(chan error)
				_, err := s.Terminate(TerminateConfig{
					Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")},
					Dial: func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error) {
						asked <- server
						return nil, <-answer
					},
				})
				if err != nil {
					t.Fatal(err)
				}
				syn := nettest.Segment{Flags: header.TCPFlagSyn, Seq: 4711}.Bytes()
				s.Input([][]byte{syn, syn})
				if got := <-asked; got != netip.AddrPortFrom(nettest.Server4, 1883) {
					t.Errorf("dialed %s", got)
				}
				time.Sleep(20 * time.Millisecond)
				if len(asked) != 0 || s.HasQueued() {
					t.Error("answered or dialed again while the server was being dialed")
				}
				answer <- tt.err
				p := readOne(t, s)
				if tt.err == unix.ECONNREFUSED {
					if tcp := header.TCP(p[20:]); tcp.Flags() != header.TCPFlagRst|header.TCPFlagAck || tcp.AckNumber() != 4712 {
						t.Errorf("flags %s, acknowledges %d", tcp.Flags(), tcp.AckNumber())
					}
					return
				}
				kind, code, quote := nettest.ReadICMP(t, p, nettest.Gateway4)
				if kind != 3 || code != 1 || !bytes.Equal(quote, syn) {
					t.Errorf("type %d code %d quoting % x", kind, code, quote)
				}
			})
		})
	}
}

// Close does not wait for a client that never acknowledges the SYN-ACK.
func TestCloseInHandshake(t *testing.T) {
	inMemory(t, func(t *testing.T, h testHost) {
		nettest.NoLeaks(t)
		s := newTestStack(t, StackConfig{Addresses: []netip.Prefix{netip.PrefixFrom(nettest.Gateway4, 24)}})
		server := h.serve(t, echo)
		_, err := s.Terminate(TerminateConfig{
			Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")},
			Map:      func(netip.AddrPort) netip.AddrPort { return server },
			Dial:     h.dialServer,
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Input([][]byte{nettest.Segment{Flags: header.TCPFlagSyn}.Bytes()})
		if p := header.TCP(readOne(t, s)[20:]); p.Flags() != header.TCPFlagSyn|header.TCPFlagAck {
			t.Fatalf("flags %s", p.Flags())
		}
		closed := make(chan bool)
		go func() { s.Close(); close(closed) }()
		select {
		case <-closed:
		case <-time.After(nettest.HangGuard):
			t.Fatal("Close waits for the client")
		}
	})
}

// An ICMP error from the tunnel reaches the connection that it is about.
func TestDialUnreachable(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nettest.NoLeaks(t)
		s := newTestStack(t, StackConfig{Addresses: []netip.Prefix{netip.PrefixFrom(nettest.Client4, 24)}})
		got := make(chan error, 1)
		go func() {
			_, err := s.Dial(t.Context(), netip.AddrPort{}, netip.AddrPortFrom(nettest.Server4, 1883))
			got <- err
		}()
		refusal := AppendUnreachable(nil, readOne(t, s), NoHost, nettest.Gateway4)
		refusal[21] = 3 // the port
		binary.BigEndian.PutUint16(refusal[22:], 0)
		binary.BigEndian.PutUint16(refusal[22:], ^checksum.Checksum(refusal[20:], 0))
		s.Input([][]byte{refusal})
		select {
		case err := <-got:
			if !errors.Is(err, unix.ECONNREFUSED) {
				t.Error(err)
			}
		case <-time.After(nettest.HangGuard):
			t.Error("the dial goes on")
		}
	})
}

// Every reset reaches its server, even if more connections are reset at once than the queue holds.
func TestResetsArrive(t *testing.T) {
	clients, brokers := backToBack(t, StackConfig{Queue: 8})
	addr, _ := kernel.join(t, clients, brokers, kernel.serve(t, echo), TerminateConfig{})
	const n = 200
	for range n {
		kernel.dial(t, addr)
	}
	waitFor(t, "all to be connected", func() bool { return brokers.Stats().Terminal.Active == n })
	clients.mu.Lock()
	var forwarders []io.Closer
	for f := range clients.open {
		forwarders = append(forwarders, f)
	}
	clients.mu.Unlock()
	for _, f := range forwarders {
		f.Close()
	}
	waitFor(t, "all to end", func() bool { return brokers.Stats().Terminal.Active == 0 })
}

func TestCloseResets(t *testing.T) {
	clients, brokers := backToBack(t, StackConfig{})
	got := make(chan error, 1)
	server := kernel.serve(t, func(c tcpConn) {
		_, err := io.ReadAll(c)
		got <- err
	})
	addr, _ := kernel.join(t, clients, brokers, server, TerminateConfig{})
	c := kernel.dial(t, addr)
	c.Write([]byte("x"))
	waitFor(t, "the connection", func() bool { return brokers.Stats().Terminal.Active == 1 })
	clients.Close()
	if err := <-got; !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("server got %v, want a reset", err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("client got %v, want a reset", err)
	}
}

func TestUDP(t *testing.T) {
	inMemory(t, func(t *testing.T, h testHost) {
		nettest.NoLeaks(t)
		server, err := h.memory.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { server.Close() })
		go func() {
			b := make([]byte, 2000)
			for {
				n, from, err := server.ReadFrom(b)
				if err != nil {
					return
				}
				server.WriteTo(bytes.ToUpper(b[:n]), from)
			}
		}()
		s := newTestStack(t, StackConfig{})
		_, err = s.Terminate(TerminateConfig{
			Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")},
			Map:      func(netip.AddrPort) netip.AddrPort { return server.LocalAddr().(*net.UDPAddr).AddrPort() },
			Dial:     h.dialServer,
			Limits:   Limits{Idle: 200 * time.Millisecond},
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range []string{"hello", "again"} {
			s.Input([][]byte{datagram(word)})
			answer := readOne(t, s)
			if u := header.UDP(answer[20:]); string(u.Payload()) != strings.ToUpper(word) || u.SourcePort() != 0x1633 || header.IPv4(answer).SourceAddress().String() != nettest.Server4.String() {
				t.Errorf("answer %q", u.Payload())
			}
		}
		if got := s.Stats().Terminal.Opened; got != 1 {
			t.Errorf("%d sessions, want 1", got)
		}
		waitFor(t, "the session to end", func() bool { return s.Stats().Memory.Held == 0 })
	})
}

// datagram returns a client's datagram to the server.
func datagram(word string) []byte {
	p := nettest.Segment{Payload: []byte(word)}.Bytes()
	p = append(p[:20], append([]byte{0x9C, 0x40, 0x16, 0x33, 0, byte(8 + len(word)), 0, 0}, word...)...)
	h := header.IPv4(p)
	p[9] = ip.UDP
	h.SetTotalLength(uint16(len(p)))
	h.SetChecksum(0)
	h.SetChecksum(^h.CalculateChecksum())
	return p
}

func TestTerminateConfig(t *testing.T) {
	nettest.NoLeaks(t)
	s := newTestStack(t, StackConfig{})
	for _, p := range []string{"", "10.2.0.1/24", "127.0.0.0/8", "224.0.0.0/4", "10.0.0.0/8 10.2.0.0/24"} {
		var cfg TerminateConfig
		for f := range strings.FieldsSeq(p) {
			cfg.Prefixes = append(cfg.Prefixes, netip.MustParsePrefix(f))
		}
		if _, err := s.Terminate(cfg); !errors.Is(err, ErrAddress) {
			t.Errorf("%q: Terminate gives %v, want ErrAddress", p, err)
		}
	}
	cfg := TerminateConfig{Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/16")}}
	first, err := s.Terminate(cfg)
	if err != nil {
		t.Fatal(err)
	}
	inside := TerminateConfig{Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.3.0/24")}}
	if _, err := s.Terminate(inside); !errors.Is(err, ErrInUse) {
		t.Errorf("overlapping: %v", err)
	}
	first.Close()
	if _, err := s.Terminate(inside); err != nil {
		t.Errorf("after Close: %v", err)
	}
}

// terminator returns the Terminator that has the address, or nil.
func (s *Stack) terminator(addr netip.Addr) *Terminator {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if t, ok := c.(*Terminator); ok && t.cfg.covers(addr) {
			return t
		}
	}
	return nil
}

// A client that has restarted sends a SYN with another sequence number. A repeated SYN changes nothing.
func TestNewSYNEndsTheDialForTheOldOne(t *testing.T) {
	s := newTestStack(t, StackConfig{})
	dials := make(chan context.Context, 2)
	_, err := s.Terminate(TerminateConfig{
		Prefixes: []netip.Prefix{netip.PrefixFrom(nettest.Server4, 32)},
		Limits:   Limits{DialTimeout: time.Hour},
		Dial: func(ctx context.Context, _ string, _ netip.AddrPort) (net.Conn, error) {
			dials <- ctx
			<-ctx.Done()
			return nil, ctx.Err()
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	sendSYN := func(seq uint32) { s.Input([][]byte{nettest.Segment{Flags: header.TCPFlagSyn, Seq: seq}.Bytes()}) }
	sendSYN(1)
	first := <-dials
	sendSYN(1)
	if first.Err() != nil {
		t.Error("a repeated SYN has ended the dial")
	}
	sendSYN(2)
	if second := <-dials; first.Err() == nil || second.Err() != nil || s.HasQueued() {
		t.Errorf("the dials have ended with %v and %v, and the client is sent packets: %v", first.Err(), second.Err(), s.HasQueued())
	}
}
