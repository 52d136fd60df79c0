//go:build !slim

package netstack

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/packet"
	"sheaf/netstack/internal/stack"
)

// An observer is a UDP client that has sent one datagram, and then listens to its server.
type observer struct {
	*rig
	server net.Conn
}

func newObserver(t *testing.T, client netip.Addr) observer {
	servers := make(chan net.Conn, 1)
	r := newRig(t, 0, TerminateConfig{}, func(c net.Conn) {
		servers <- c
		io.Copy(io.Discard, c)
	})
	r.send(r.client(client, 0).datagram(nil))
	return observer{r, <-servers}
}

// notify returns the packets that a datagram of the server becomes.
func (o observer) notify(t *testing.T, payload []byte) (packets [][]byte) {
	o.server.Write(payload)
	o.sleep(0)
	for o.ip.Stats().HasQueued {
		packets = append(packets, readOne(t, o.Stack))
	}
	return packets
}

func TestUDPSessionLastsFiveMinutesAndIgnoresICMP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newObserver(t, nettest.Client4)
		for range 2 {
			o.sleep(5*time.Minute - 1)
			packets := o.notify(t, []byte("news"))
			if len(packets) != 1 {
				t.Fatalf("%d packets before the timeout", len(packets))
			}
			o.send(AppendUnreachable(nil, packets[0], NoPort, nettest.Client4))
		}
		o.sleep(5 * time.Minute)
		if s := o.Stats(); len(o.notify(t, []byte("news"))) != 0 || s.Memory.Held != 0 || s.Terminal.Evicted != 0 {
			t.Errorf("after the timeout: %+v", s)
		}
	})
}

// reassemble returns the payload that another stack finds in the packets, if they arrive in reverse order.
func reassemble(t *testing.T, packets [][]byte) (payload []byte) {
	s := newTestStack(t, StackConfig{})
	defer s.Close()
	serve := func(_, _ netip.AddrPort, b []byte) { payload = b }
	s.ip.Listen(stack.ListenConfig{Prefixes: nettest.Prefixes("0.0.0.0/0", "::/0"), ServeUDP: serve})
	slices.Reverse(packets)
	s.Input(packets)
	return payload
}

func TestUDPRepliesFitThePath(t *testing.T) {
	for _, test := range []struct {
		client  netip.Addr
		mtu     int
		packets map[int]int // The key is the length of the payload.
	}{
		{nettest.Client4, 1500, map[int]int{524: 1, 525: 1, 1472: 1, 1473: 2, 65507: 45, 65508: 0}},
		{nettest.Client6, 1500, map[int]int{1452: 1, 1453: 2, 65527: 46, 65528: 0}},
		{nettest.Client6, 1280, map[int]int{1232: 1, 1233: 2, 4000: 4}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := newObserver(t, test.client)
			if test.mtu < DefaultMTU {
				o.send(packet.AppendTooBig(nil, o.notify(t, make([]byte, 1400))[0], test.mtu, test.client.Next()))
			}
			for length, want := range test.packets {
				payload := make([]byte, length)
				rand.NewChaCha8([32]byte{}).Read(payload)
				packets := o.notify(t, payload)
				for _, p := range packets {
					hasDF := test.client.Is4() && header.IPv4(p).Flags()&header.IPv4FlagDontFragment != 0
					if len(p) > test.mtu || hasDF != (length == 524) {
						t.Errorf("%d bytes to %v: a packet has %d bytes and DF %v", length, test.client, len(p), hasDF)
					}
				}
				if len(packets) != want || want > 0 && !bytes.Equal(reassemble(t, packets), payload) {
					t.Errorf("%d bytes to %v did not arrive in %d packets, but became %d", length, test.client, want, len(packets))
				}
			}
		})
	}
}

func TestDamagedDatagramOpensNoSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 0, TerminateConfig{}, silent)
		p := r.client(nettest.Client4, 0).datagram([]byte("query"))
		p[len(p)-1]++
		r.send(p)
		if s := r.Stats().Terminal; s != (EndStats{}) {
			t.Errorf("counted %+v", s)
		}
	})
}

func TestFinishedUDPExchangesCostNoConnection(t *testing.T) {
	const slots, queries = 16, 50
	run := func(queries int) (s EndStats) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, slots*budget.ConnectionCost, TerminateConfig{}, func(c net.Conn) { io.Copy(c, c) })
			for port := range queries {
				r.send(r.client(nettest.Client4, port).datagram(nil))
			}
			for port := range slots {
				r.connect(r.client(nettest.Client4, port))
			}
			s = r.Stats().Terminal
		})
		return s
	}
	control, got := run(0), run(queries)
	if got.Active < control.Active || got.Opened != uint64(queries+got.Active) || got.Evicted != queries {
		t.Errorf("counted %+v, and without UDP %+v", got, control)
	}
}
