//go:build bubble

package stack

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/supersegment"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/parsers/ip"
)

const (
	senderMTU = 1500
	// oneWay is the default delay of a transferRig in each direction.
	oneWay = 25 * time.Millisecond
)

// A transferSetup describes a transferRig. The zero value is a lossless IPv4 link that splits all super-segments.
type transferSetup struct {
	isIPv6      bool
	keepsWhole  bool
	receiverMTU int
	delay       time.Duration // delay replaces oneWay, unless it is zero.
	// hold returns a further delay for each packet of the sender, or reports that the packet is lost.
	hold func(segment header.TCP) (_ time.Duration, isLost bool)
}

// A transferRig has a connection over a link with a delay, and checks that each packet on the link is valid.
type transferRig struct {
	t *testing.T
	transferSetup
	senders, receivers *Stack
	sender, receiver   relay.Stream
	wires              sync.WaitGroup

	superSegments atomic.Int64 // superSegments counts those that have stayed whole.
}

func newTransferRig(t *testing.T, setup transferSetup) *transferRig {
	r := &transferRig{t: t, transferSetup: setup}
	r.receiverMTU = cmp.Or(r.receiverMTU, senderMTU)
	r.delay = cmp.Or(r.delay, oneWay)
	t.Cleanup(r.wires.Wait)
	r.senders = newTransferStack(t, senderMTU)
	r.receivers = newTransferStack(t, r.receiverMTU)
	r.carry(r.senders, r.receivers, r.hold)
	r.carry(r.receivers, r.senders, nil)

	from, to := netip.MustParseAddrPort("10.1.0.1:40000"), netip.MustParseAddrPort("10.2.0.1:22")
	if r.isIPv6 {
		from, to = netip.MustParseAddrPort("[fd01::1]:40000"), netip.MustParseAddrPort("[fd02::1]:22")
	}

	accepted := make(chan relay.Stream, 1)
	_, err := r.receivers.Listen(ListenConfig{
		Prefixes: []netip.Prefix{netip.PrefixFrom(to.Addr(), to.Addr().BitLen())}, Pending: 1, Handshake: time.Minute,
		Owner: func(netip.Addr) string { return "" },
		Serve: func(request *Request) {
			s, err := request.Accept()
			if err != nil {
				t.Error(err)
			}
			accepted <- s
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if r.sender, err = r.senders.Dial(t.Context(), from, to); err != nil {
		t.Fatal(err)
	}
	r.receiver = <-accepted

	t.Cleanup(r.sender.Close)
	t.Cleanup(r.receiver.Close)
	return r
}

func newTransferStack(t *testing.T, mtu int) *Stack {
	const buffer = 1 << 20
	s, err := New(Config{MTU: mtu, Queue: 512, Buffer: buffer, Memory: budget.New(1<<40, 2*buffer), TimeWait: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(func() {}) })
	return s
}

// carry passes a stack's packets on in order.
func (r *transferRig) carry(from, to *Stack, hold func(header.TCP) (time.Duration, bool)) {
	type timed struct {
		packet []byte
		due    time.Time
	}
	link := make(chan timed, 1<<12)

	send := func(packet []byte) {
		segment := checkedSegment(r.t, packet)
		var further time.Duration
		var isLost bool
		if hold != nil {
			further, isLost = hold(segment)
		}
		if !isLost {
			link <- timed{slices.Clone(packet), time.Now().Add(r.delay + further)}
		}
	}

	r.wires.Go(func() {
		defer close(link)
		bufs, sizes := [][]byte{make([]byte, senderMTU), make([]byte, senderMTU)}, make([]int, 2)
		for {
			n, whole, err := from.ReadWhole(bufs, sizes, func(supersegment.Packet) bool { return r.keepsWhole })
			if err != nil {
				return
			}
			for i := range n {
				r.checkSingle(bufs[i][:sizes[i]])
				send(bufs[i][:sizes[i]])
			}
			if whole.Bytes() != nil {
				r.superSegments.Add(1)
				r.checkLength(whole.AppendSegment(nil, 0))
				send(whole.Bytes())
			}
		}
	})
	r.wires.Go(func() {
		for p := range link {
			time.Sleep(time.Until(p.due))
			to.Input([][]byte{p.packet})
		}
	})
}

func (r *transferRig) checkLength(packet []byte) {
	if len(packet) > r.receiverMTU {
		r.t.Errorf("a packet has %d bytes, want at most the MTU of %d", len(packet), r.receiverMTU)
	}
}

func (r *transferRig) checkSingle(packet []byte) {
	r.checkLength(packet)
	if h := header.IPv4(packet); !r.isIPv6 && h.Flags()&header.IPv4FlagDontFragment != 0 && h.ID() != 0 {
		r.t.Errorf("a packet with DF has the identification %d, want 0 as in all others", h.ID())
	}
}

// checkedSegment returns the TCP segment of a packet, whose lengths and checksums must be correct.
func checkedSegment(t *testing.T, packet []byte) header.TCP {
	var h ip.Header
	if err := h.Parse(packet); err != nil || len(h.Packet) != len(packet) {
		t.Errorf("a packet of %d bytes is parsed as %d: %v", len(packet), len(h.Packet), err)
	}
	if !hasValidChecksums(&h) {
		t.Errorf("a packet of %d bytes has a wrong checksum", len(packet))
	}
	return h.Payload()
}

// transfer sends random bytes in writes of the given size, checks what arrives, and returns how long that has taken.
func (r *transferRig) transfer(total, writeSize int) time.Duration {
	r.t.Helper()
	data := make([]byte, total)
	rand.NewChaCha8([32]byte{}).Read(data)

	began := time.Now()
	timeout := time.AfterFunc(time.Hour, r.receiver.Reset)
	defer timeout.Stop()
	r.wires.Go(func() {
		for b := range slices.Chunk(data, writeSize) {
			if r.sender.Send(b) != nil {
				return
			}
		}
	})

	got := make([]byte, total)
	for count := 0; count < total; {
		n, err := r.receiver.TryRead(got[count:])
		count += n
		if err != nil && (err != relay.ErrWouldBlock || r.receiver.WaitRead() != nil) {
			r.t.Fatalf("%d of %d bytes have arrived: %v", count, total, err)
		}
	}
	if !bytes.Equal(got, data) {
		r.t.Errorf("the %d bytes that have arrived differ from those that were sent", total)
	}
	return time.Since(began)
}

// senderInfo returns the state of the sender's congestion control.
func (r *transferRig) senderInfo() (info tcpip.TCPInfoOption) {
	if err := r.sender.(*conn).ep.GetSockOpt(&info); err != nil {
		r.t.Fatal(err)
	}
	return info
}
