package stack

import (
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/internal/base/system"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

var (
	client4, server4 = netip.MustParseAddrPort("10.1.0.1:4096"), netip.MustParseAddrPort("10.2.0.1:1883")
	client6, server6 = netip.MustParseAddrPort("[fd01::1]:4096"), netip.MustParseAddrPort("[fd02::1]:1883")
)

// newLingeringStack returns a stack that stays in TIME-WAIT for longer than any test.
func newLingeringStack(t *testing.T) *Stack {
	s, err := New(Config{MTU: 1500, Queue: 512, Buffer: 1 << 16, Memory: budget.New(1<<40, 1<<17), TimeWait: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(func() {}) })
	return s
}

// newServer returns a stack that listens for both servers.
func newServer(t *testing.T, serve func(*Request)) *Stack {
	s := newLingeringStack(t)
	_, err := s.Listen(ListenConfig{
		Prefixes: []netip.Prefix{netip.PrefixFrom(server4.Addr(), 32), netip.PrefixFrom(server6.Addr(), 128)},
		Pending:  8, Handshake: time.Minute, Serve: serve,
		Owner:       func(netip.Addr) string { return "" },
		ErrorSource: func(server netip.Addr) netip.Addr { return server },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// carry passes one stack's packets to the other until it is closed.
func carry(from, to *Stack) {
	bufs, sizes := [][]byte{make([]byte, 1500)}, []int{0}
	for _, err := from.Read(bufs, sizes); err == nil; _, err = from.Read(bufs, sizes) {
		to.Input([][]byte{bufs[0][:sizes[0]]})
	}
}

func newClient(t *testing.T, server *Stack) *Stack {
	s := newLingeringStack(t)
	go carry(s, server)
	go carry(server, s)
	return s
}

func TestProbeForALostConnectionIsNoAttempt(t *testing.T) {
	s := newServer(t, func(r *Request) {
		t.Error("the probe was served")
		r.Refuse(system.ECONNREFUSED)
	})
	s.Input([][]byte{tcpsegment.AppendSYN(nil, client4, server4, false)})
	answer := make([]byte, 1500)
	if _, err := s.Read([][]byte{answer}, []int{0}); err != nil {
		t.Fatal(err)
	}
	if flags := header.TCP(header.IPv4(answer).Payload()).Flags(); !flags.Contains(header.TCPFlagRst) {
		t.Errorf("the answer has the flags %v", flags)
	}
}

func TestUnreachableServerEndsADial(t *testing.T) {
	for client, server := range map[netip.AddrPort]netip.AddrPort{client4: server4, client6: server6} {
		isRepeated := make(chan bool, 2)
		isRepeated <- false
		isRepeated <- true
		s := newServer(t, func(r *Request) {
			if <-isRepeated {
				r.Refuse(system.ECONNREFUSED)
			} else {
				r.Refuse(system.EHOSTUNREACH)
			}
		})
		_, err := newClient(t, s).Dial(t.Context(), client, server)
		if !errors.Is(err, system.EHOSTUNREACH) && !errors.Is(err, system.ENETUNREACH) {
			t.Errorf("dialling %v gives %v, want an unreachable host or network", server, err)
		}
	}
}

func TestSYNEndsTimeWait(t *testing.T) {
	s := newServer(t, func(r *Request) {
		if c, err := r.Accept(); err == nil {
			c.Close()
		}
	})
	clients := newClient(t, s)
	for range 2 {
		c, err := clients.Dial(t.Context(), client4, server4)
		if err != nil {
			t.Fatal(err)
		}
		for _, err := c.TryRead(make([]byte, 1)); err != io.EOF; _, err = c.TryRead(make([]byte, 1)) {
			if err != relay.ErrWouldBlock || c.WaitRead() != nil {
				t.Fatal(err)
			}
		}
		c.Close()
		atServer := s.findTCP(flow{server4, client4}).(*tcp.Endpoint)
		for clients.HasConnection(client4, server4) || atServer.EndpointState() != tcp.StateTimeWait {
			time.Sleep(time.Millisecond) // gVisor does not run in virtual time.
		}
	}
}

// A client that has restarted resets its old connection, and repeats its SYN at once.
func TestSYNBehindAResetIsNotRefused(t *testing.T) {
	accepted := make(chan error, 2)
	s := newServer(t, func(r *Request) {
		_, err := r.Accept()
		accepted <- err
	})
	if _, err := newClient(t, s).Dial(t.Context(), client4, server4); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; err != nil {
		t.Fatal(err)
	}
	old := s.findTCP(flow{server4, client4}).(*tcp.Endpoint)
	segment := func(flags header.TCPFlags) []byte {
		return tcpsegment.Append(nil, client4.Addr(), server4.Addr(), &header.TCPFields{
			SrcPort: client4.Port(), DstPort: server4.Port(), DataOffset: header.TCPMinimumSize, Flags: flags,
			SeqNum: uint32(*endpointQueues.of(old).receiveNext), WindowSize: 1000,
		})
	}
	old.LockUser() // No worker can process the segments meanwhile.
	defer old.UnlockUser()
	s.Input([][]byte{segment(header.TCPFlagRst)})
	before := endpointQueues.of(old).received.Load()
	s.Input([][]byte{segment(header.TCPFlagSyn)})
	if endpointQueues.of(old).received.Load() != before {
		t.Error("the SYN waits behind the reset")
	}
}

// gVisor accepts no address with an IPv6 zone.
func TestDialIgnoresZones(t *testing.T) {
	withZone := func(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().WithZone("eth0"), a.Port()) }
	s := newServer(t, func(r *Request) { r.Refuse(system.ECONNREFUSED) })
	if _, err := newClient(t, s).Dial(t.Context(), withZone(client6), withZone(server6)); !errors.Is(err, system.ECONNREFUSED) {
		t.Errorf("dialling with zones gives %v, want the server's refusal", err)
	}
}
