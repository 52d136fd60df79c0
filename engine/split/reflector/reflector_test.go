package reflector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/internal/base/system"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const syn, ack, fin, rst = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagFin, header.TCPFlagRst

// The addresses of one IP version.
type addresses struct {
	Endpoint
	device, broker netip.AddrPort
}

var (
	ipv4 = addresses{
		Endpoint{netip.MustParseAddr("10.99.0.2"), netip.MustParseAddr("169.254.20.1")},
		netip.MustParseAddrPort("10.1.0.10:4000"), netip.MustParseAddrPort("192.0.2.2:1883"),
	}
	ipv6 = addresses{
		Endpoint{netip.MustParseAddr("fd99::2"), netip.MustParseAddr("fd12::1")},
		netip.MustParseAddrPort("[fd01::10]:4000"), netip.MustParseAddrPort("[2001:db8::2]:1883"),
	}
)

func segment(from, to netip.AddrPort, flags header.TCPFlags, seq, acked uint32) []byte {
	return tcpsegment.Append(nil, from.Addr(), to.Addr(), &header.TCPFields{
		SrcPort: from.Port(), DstPort: to.Port(), SeqNum: seq, AckNum: acked, DataOffset: header.TCPMinimumSize, Flags: flags,
	})
}

func parse(packet []byte) *ip.Header {
	h := new(ip.Header)
	_ = h.Parse(packet)
	return h
}

// hasValidChecksums checks the IP header and the transport's checksum.
func hasValidChecksums(h *ip.Header) bool {
	var pseudo uint16
	if h.Proto != ip.ICMP {
		from, to := h.Src(), h.Dst()
		pseudo = header.PseudoHeaderChecksum(header.TCPProtocolNumber, from, to, uint16(len(h.Payload())))
		pseudo = checksum.Combine(pseudo, uint16(h.Proto-ip.TCP))
	}
	return (h.Version == 6 || header.IPv4(h.Packet).IsChecksumValid()) && checksum.Checksum(h.Payload(), pseudo) == 0xffff
}

// A firewall says what the host does with a SYN for the listener.
type firewall uint8

const (
	accepts firewall = iota
	drops
	rejects
)

// A testHost plays the kernel, and logs the packets that the device gets.
type testHost struct {
	*Reflector
	addresses
	t        *testing.T
	side     *Side
	requests chan netstack.Request
	accepted chan net.Conn
	closed   chan struct{}

	mu       sync.Mutex
	firewall firewall
	log      []string
	// alias is the source of the last packet that the kernel has got, and reserved counts the sockets' reservations.
	alias    netip.AddrPort
	reserved int
	isFull   bool
	// spare is the number of file descriptors that are left, unless it is nil.
	spare *int
	dial  func(alias netip.AddrPort) error
}

func runHost(t *testing.T, a addresses, test func(*testHost)) {
	synctest.Test(t, func(t *testing.T) {
		h := &testHost{addresses: a, t: t, requests: make(chan netstack.Request, 2*maxPending), accepted: make(chan net.Conn, 1), closed: make(chan struct{})}
		h.Reflector = New(Config{
			Port: 4749, Write: h.write, Log: slog.New(slog.DiscardHandler),
			HasDescriptors: h.hasDescriptors,
			Listen:         func(netip.AddrPort) (net.Listener, error) { return listener{h}, nil },
			Dial: func(_ context.Context, _ netip.Addr, alias netip.AddrPort) (net.Conn, error) {
				return nil, h.dial(alias)
			},
		})
		h.side = h.NewSide(SideConfig{Sockets: h, Serve: func(r netstack.Request) { h.requests <- r }})
		if err := h.Open(a.Endpoint); err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		synctest.Wait()
		test(h)
	})
}

type listener struct{ *testHost }

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		if !l.hasDescriptors(1) {
			return nil, syscall.EMFILE
		}
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l listener) Close() error {
	close(l.closed)
	return nil
}

func (l listener) Addr() net.Addr { return nil }

type testConn struct {
	net.Conn
	from netip.AddrPort
}

func (c testConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.from) }
func (testConn) Close() error           { return nil }

type testStream struct {
	netstack.Stream
	closed func()
}

func (s testStream) Close() { s.closed() }

func (h *testHost) Reserve() (release func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isFull {
		return nil, false
	}
	h.reserved++
	return func() { h.locked(func() { h.reserved-- }) }, true
}

func (h *testHost) Wrap(_ net.Conn, closed func()) netstack.Stream { return testStream{closed: closed} }

func (h *testHost) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *testHost) socket() netip.AddrPort { return netip.AddrPortFrom(h.Own, 4749) }

// write takes the packets for the interface. The kernel answers a SYN, and accepts at the ACK of its SYN-ACK.
func (h *testHost) write(packets [][]byte) {
	for _, packet := range packets {
		p := parse(slices.Clone(packet))
		if !hasValidChecksums(p) {
			h.t.Errorf("a checksum is wrong in %x", packet)
		}
		from, to, _ := layer4.ConnectionOf(p)
		if to.Addr() != h.Own {
			h.note(p, from, to)
			continue
		}
		var rule firewall
		h.locked(func() { h.alias, rule = from, h.firewall })
		switch s := segmentOf(p); {
		case s == nil:
			h.locked(func() { h.log = append(h.log, "kernel:ICMP") })
		case s.Flags() == syn && rule == accepts:
			h.fromKernel(segment(to, from, syn|ack, 500, s.SequenceNumber()+1))
		case s.Flags() == syn && rule == rejects:
			h.fromKernel(segment(to, from, rst|ack, 0, s.SequenceNumber()+1))
		case s.Flags() == ack && s.AckNumber() == 501:
			h.accepted <- testConn{from: from}
		}
	}
}

func (h *testHost) note(p *ip.Header, from, to netip.AddrPort) {
	text := "ICMP"
	if s := segmentOf(p); s != nil {
		text = strings.ReplaceAll(s.Flags().String(), " ", "")
	}
	if from != h.broker || to != h.device {
		text += fmt.Sprintf("(%v>%v)", from, to)
	}
	h.locked(func() { h.log = append(h.log, text) })
}

// fromKernel passes a packet of the kernel on as the gateway does.
func (h *testHost) fromKernel(packet []byte) {
	p := parse(packet)
	if h.IsNeighbour(p.Dst()) && h.Take(p) == h.side {
		h.write([][]byte{packet})
	}
}

func (h *testHost) fromDevice(flags header.TCPFlags, seq, acked uint32) {
	h.side.Input([][]byte{segment(h.device, h.broker, flags, seq, acked)})
	synctest.Wait()
}

// want checks what the device has got since the last call, and whether the connection exists.
func (h *testHost) want(want string, hasConnection bool) {
	h.t.Helper()
	synctest.Wait()
	has := h.side.HasConnection(h.broker, h.device)
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := strings.Join(h.log, " "); got != want || has != hasConnection {
		h.t.Errorf("the device has got %q, want %q; the connection exists: %v", got, want, has)
	}
	h.log = nil
}

type result struct {
	stream netstack.Stream
	err    error
}

// accept sends a SYN, and accepts its request in the background.
func (h *testHost) accept() <-chan result {
	h.fromDevice(syn, 100, 0)
	done, request := make(chan result, 1), <-h.requests
	go func() {
		stream, err := request.Accept()
		done <- result{stream, err}
	}()
	synctest.Wait()
	return done
}

// open completes a connection whose hosts expect 101 and 501.
func (h *testHost) open() netstack.Stream {
	done := h.accept()
	h.want("SA", true)
	h.fromDevice(ack, 101, 501)
	return (<-done).stream
}

func TestConnectionFromSYNToLastACK(t *testing.T) {
	for _, a := range []addresses{ipv4, ipv6} {
		runHost(t, a, func(h *testHost) {
			stream := h.open()
			h.side.Input([][]byte{netstack.AppendUnreachable(nil, segment(h.broker, h.device, ack, 501, 101), netstack.NoHost, h.device.Addr())})
			h.fromDevice(fin|ack, 101, 502)
			stream.Close()
			h.fromKernel(segment(h.socket(), h.alias, fin|ack, 502, 102))
			h.want("kernel:ICMP FA", true)
			h.fromDevice(ack, 102, 503)
			h.want("", false)
			h.fromDevice(ack, 102, 503)
			h.want("R", false)
			if h.reserved != 0 || len(h.byAlias) != 0 {
				t.Errorf("%d reservations and %d aliases are left", h.reserved, len(h.byAlias))
			}
		})
	}
}

func TestSYNIsHeldUntilItsAnswer(t *testing.T) {
	for reason, want := range map[error]string{system.ECONNREFUSED: "RA", system.EHOSTUNREACH: "ICMP", netstack.ErrNoAnswer: ""} {
		runHost(t, ipv4, func(h *testHost) {
			h.fromDevice(syn, 100, 0)
			h.fromDevice(syn, 100, 0)
			time.Sleep(time.Minute)
			h.want("", false)
			(<-h.requests).Refuse(reason)
			h.want(want, false)
			if len(h.requests) != 0 || h.pending != 0 {
				t.Errorf("%d further requests, and %d pending", len(h.requests), h.pending)
			}
		})
	}
}

func TestFailedHandshakes(t *testing.T) {
	for want, cause := range map[error]func(*testHost){
		system.ECONNRESET: func(h *testHost) { h.fromDevice(rst, 101, 0) },
		system.ETIMEDOUT:  func(*testHost) {},
	} {
		runHost(t, ipv4, func(h *testHost) {
			done := h.accept()
			cause(h)
			if err := (<-done).err; !errors.Is(err, want) || h.reserved != 0 {
				t.Errorf("got %v, want %v; %d reservations are left", err, want, h.reserved)
			}
			h.want("SA", false)
		})
	}
	runHost(t, ipv4, func(h *testHost) {
		h.isFull = true
		<-h.accept()
		h.want("RA", false)
	})
}

func TestNewAttemptFromTheSamePortEndsTheRequest(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		h.fromDevice(syn, 100, 0)
		old := (<-h.requests).(*request)
		wanted, cancel := old.WhileWanted(h.t.Context())
		defer cancel()
		h.fromDevice(syn, 9000, 0)
		old.Refuse(system.ECONNREFUSED)
		h.want("", false)
		if wanted.Err() == nil {
			t.Error("the old request is still wanted")
		}
	})
}

func TestBlindResetKeepsTheConnection(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		stream := h.open()
		h.fromDevice(rst, 77777, 0)
		h.fromKernel(segment(h.socket(), h.alias, ack, 501, 101))
		h.want("A", true)
		stream.Close()
		h.want("", false)
	})
}

func TestFirewallRefusesNoClient(t *testing.T) {
	for _, rule := range []firewall{drops, rejects} {
		runHost(t, ipv4, func(h *testHost) {
			h.locked(func() { h.firewall = rule })
			began := time.Now()
			if err := (<-h.accept()).err; err != errBlocked || time.Since(began) > (testSYNs+2)*synInterval || h.CanAccept(h.broker.Addr()) {
				t.Errorf("got %v after %v", err, time.Since(began))
			}
			h.want("", false)
			h.locked(func() { h.firewall = accepts })
			synctest.Sleep(retestInterval + synInterval)
			if !h.CanAccept(h.broker.Addr()) || h.CanAccept(ipv6.broker.Addr()) {
				t.Error("exactly the IP version that is open must take clients again")
			}
		})
	}
}

// The kernel rejects packets for a new IPv6 address until it has added the address's route in the background.
func TestOneRejectionDoesNotBlockTheListener(t *testing.T) {
	runHost(t, ipv6, func(h *testHost) {
		h.locked(func() { h.firewall = rejects })
		h.familyOf(h.broker.Addr()).doubt()
		synctest.Wait()
		h.locked(func() { h.firewall = accepts })
		for range 2 {
			if !h.CanAccept(h.broker.Addr()) {
				t.Fatal("the listener counts as blocked")
			}
			time.Sleep(2 * synInterval)
		}
	})
}

func TestRateLimitOnlyDelaysAClient(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		h.locked(func() { h.firewall = drops })
		done := h.accept()
		time.Sleep((testSYNs - 1) * synInterval)
		h.locked(func() { h.firewall = accepts })
		time.Sleep(time.Second)
		h.want("SA", true)
		h.fromDevice(ack, 101, 501)
		if err := (<-done).err; err != nil || !h.CanAccept(h.broker.Addr()) {
			t.Errorf("got %v", err)
		}
	})
}

func TestDialUsesTheForeignAddress(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		h.dial = func(alias netip.AddrPort) error {
			h.fromKernel(segment(netip.AddrPortFrom(h.Own, 33000), alias, syn, 1, 0))
			h.fromKernel(segment(netip.AddrPortFrom(h.Own, 33001), alias, syn, 1, 0))
			if _, err := h.side.Dial(h.t.Context(), h.broker, h.device); err != system.EADDRINUSE {
				t.Errorf("a second dial got %v", err)
			}
			h.want("S", true)
			return system.ECONNREFUSED
		}
		if _, err := h.side.Dial(h.t.Context(), h.broker, h.device); err != system.ECONNREFUSED || h.reserved != 0 {
			t.Errorf("got %v, and %d reservations are left", err, h.reserved)
		}
		h.want("", false)
		if _, err := h.side.Dial(h.t.Context(), ipv6.broker, ipv6.device); err != ErrNoAddress {
			t.Errorf("got %v", err)
		}
	})
}

func TestRequestsAreBounded(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		for port := range uint16(maxPending + 1) {
			h.side.Input([][]byte{segment(netip.AddrPortFrom(h.device.Addr(), port), h.broker, syn, 1, 0)})
		}
		synctest.Wait()
		if len(h.requests) != maxPending {
			t.Errorf("%d requests", len(h.requests))
		}
	})
}

func TestAliasesAreBoundedAndOrphansExpire(t *testing.T) {
	runHost(t, ipv4, func(h *testHost) {
		add := func() bool {
			h.Reflector.mu.Lock()
			defer h.Reflector.mu.Unlock()
			return h.add(&flow{state: flowReleased})
		}
		for i := range aliases {
			if !add() {
				t.Fatalf("alias %d has been refused", i)
			}
		}
		time.Sleep(orphanTime - time.Nanosecond)
		if add() {
			t.Error("an alias has been given twice")
		}
		time.Sleep(time.Nanosecond)
		if !add() || len(h.byAlias) != 1 {
			t.Errorf("%d aliases are in use", len(h.byAlias))
		}
	})
}

func TestPacketsDoNotAllocate(t *testing.T) {
	runHost(t, ipv6, func(h *testHost) {
		h.open()
		h.cfg.Write = func([][]byte) {}
		inward, original := [][]byte{segment(h.device, h.broker, ack, 101, 502)}, segment(h.socket(), h.alias, ack, 501, 101)
		outward := parse(slices.Clone(original))
		n := testing.AllocsPerRun(100, func() {
			h.side.Input(inward)
			copy(outward.Packet, original)
			h.Take(outward)
		})
		if n != 0 {
			t.Errorf("%v allocations", n)
		}
	})
}

// Readdressing a packet and undoing that must give its addresses back, and keep valid checksums valid.
func FuzzReaddress(f *testing.F) {
	for _, a := range []addresses{ipv4, ipv6} {
		f.Add(segment(a.device, a.broker, ack, 1, 2))
		f.Add(netstack.AppendUnreachable(nil, segment(a.broker, a.device, syn, 1, 0), netstack.NoHost, a.device.Addr()))
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		var h ip.Header
		if h.Parse(slices.Clone(packet)) != nil {
			return
		}
		from, to, ok := layer4.ConnectionOf(&h)
		if !ok || h.Proto == ip.TCP && segmentOf(&h) == nil || from.Addr().Is4() != (h.Version == 4) {
			return
		}
		a, wasValid := map[uint8]addresses{4: ipv4, 6: ipv6}[h.Version], hasValidChecksums(&h)
		alias, socket := netip.AddrPortFrom(a.Neighbour, 20000), netip.AddrPortFrom(a.Own, 4749)
		readdress(&h, alias, socket)
		gotFrom, gotTo, _ := layer4.ConnectionOf(&h)
		if gotFrom.Addr() != alias.Addr() || gotTo.Addr() != socket.Addr() || wasValid && !hasValidChecksums(&h) {
			t.Errorf("%v to %v has become %v to %v: %x", from, to, gotFrom, gotTo, h.Packet)
		}
	})
}
