//go:build !slim

package netstack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/system"
	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// A restartRig has a gateway that relays a client's connection to its server, and that can be restarted.
//
//	client's stack --- delay, loss --- gateway's stack --- delay, loss --- server's stack
type restartRig struct {
	t                *testing.T
	client, server   netip.AddrPort
	clients, servers *Stack
	gateway          atomic.Pointer[Stack]
	accepted         chan Stream
	running          sync.WaitGroup

	mu     sync.Mutex // mu guards the fields below.
	random *rand.Rand
	loss   float64
}

// hop is the delay in each direction between a host and the gateway.
const hop = 2 * time.Millisecond

func newRestartRig(t *testing.T, seed uint64, client, server netip.Addr) *restartRig {
	r := &restartRig{
		t: t, client: netip.AddrPortFrom(client, 40000), server: netip.AddrPortFrom(server, 1883),
		accepted: make(chan Stream, 1), random: rand.New(rand.NewPCG(seed, 0)),
	}
	t.Cleanup(r.running.Wait)
	r.clients = newTestStack(t, StackConfig{})
	r.servers = newTestStack(t, StackConfig{})
	r.listen(r.servers, func(request Request) {
		if c, err := request.Accept(); err == nil {
			r.accepted <- c
		}
	})

	toGateway := func(ip.Header) *Stack { return r.gateway.Load() }
	r.carry(r.clients, toGateway)
	r.carry(r.servers, toGateway)
	r.gateway.Store(r.newGateway())
	return r
}

func (r *restartRig) listen(s *Stack, serve func(Request)) {
	server := netip.PrefixFrom(r.server.Addr(), r.server.Addr().BitLen())
	if _, err := s.Listen(ListenConfig{Prefixes: []netip.Prefix{server}, Serve: serve}); err != nil {
		r.t.Fatal(err)
	}
}

// carry passes a stack's packets on in order, after a delay.
func (r *restartRig) carry(from *Stack, next func(ip.Header) *Stack) {
	type timed struct {
		packet []byte
		due    time.Time
	}
	link := make(chan timed, 1<<14)

	r.running.Go(func() {
		defer close(link)
		bufs, sizes := nettest.Buffers(from)
		for n, err := from.Read(bufs, sizes); err == nil; n, err = from.Read(bufs, sizes) {
			for i := range n {
				if !r.loses() {
					link <- timed{slices.Clone(bufs[i][:sizes[i]]), time.Now().Add(hop)}
				}
			}
		}
	})
	r.running.Go(func() {
		for p := range link {
			time.Sleep(time.Until(p.due))
			var h ip.Header
			if h.Parse(p.packet) == nil {
				next(h).Input([][]byte{p.packet})
			}
		}
	})
}

func (r *restartRig) loses() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.random.Float64() < r.loss
}

func (r *restartRig) setLoss(share float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loss = share
}

func (r *restartRig) newGateway() *Stack {
	s := newTestStack(r.t, StackConfig{TimeWait: time.Millisecond})
	r.listen(s, func(request Request) {
		server, err := s.Dial(context.Background(), netip.AddrPortFrom(r.client.Addr(), r.client.Port()+1), r.server)
		if err != nil {
			request.Refuse(err)
			return
		}
		client, err := request.Accept()
		if err != nil {
			r.t.Error(err)
			return
		}
		s.Splice(client, server)
	})
	r.carry(s, func(h ip.Header) *Stack {
		if h.Dst() == r.client.Addr() {
			return r.clients
		}
		return r.servers
	})
	return s
}

// connect returns the hosts' ends of a connection through the gateway.
func (r *restartRig) connect() (client, server Stream) {
	client, err := r.clients.Dial(context.Background(), r.client, r.server)
	if err != nil {
		r.t.Fatal(err)
	}
	server = <-r.accepted
	r.t.Cleanup(client.Close)
	r.t.Cleanup(server.Close)
	r.until(func() bool { return len(r.gateway.Load().Relays()) == 1 })
	return client, server
}

func (r *restartRig) until(done func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(nettest.HangGuard); !done(); time.Sleep(100 * time.Microsecond) {
		if time.Now().After(deadline) {
			r.t.Fatal("the gateway's relay has not reached the expected state")
		}
	}
}

// restart replaces the gateway by one that continues its relay, if it still has one, and returns the saved state.
// meanwhile runs after the relay has come to rest.
func (r *restartRig) restart(meanwhile func()) *carryover.Relay {
	old := r.gateway.Load()
	relays := old.Relays()
	if len(relays) == 0 || !relays[0].Freeze() {
		return nil
	}
	r.until(relays[0].IsAtRest)
	meanwhile()

	old.Freeze()
	saved, err := relays[0].Save()
	if err != nil {
		r.t.Fatal(err)
	}
	relays[0].Release()
	old.Close()
	time.Sleep(300 * time.Millisecond)

	resumed := &Resumed{Saved: r.encodeAndDecode(saved)}
	next := r.newGateway()
	next.Freeze()
	resumed.Client = r.restore(next, &resumed.Saved.Client)
	resumed.Server = r.restore(next, &resumed.Saved.Server)
	next.Thaw()
	r.gateway.Store(next)

	hasEnded := make(chan struct{})
	r.running.Go(func() {
		defer close(hasEnded)
		next.Splice(resumed.Client.Stream, resumed.Server.Stream)
	})
	r.t.Cleanup(resumed.Reset)
	r.until(func() bool { return len(next.Relays()) == 1 || isClosed(hasEnded) })
	return &saved
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (r *restartRig) encodeAndDecode(saved carryover.Relay) *carryover.Relay {
	handover, err := carryover.Pack(&carryover.State{Relays: []carryover.Relay{saved}}, time.Now())
	if err != nil {
		r.t.Fatal(err)
	}
	state, err := carryover.Unpack(handover, time.Now())
	if err != nil {
		r.t.Fatal(err)
	}
	return &state.Relays[0]
}

func (r *restartRig) restore(s *Stack, saved *carryover.End) ResumedEnd {
	var base Stream
	var err error
	if saved.TCP != nil {
		if base, err = s.Restore(saved.TCP); err != nil {
			r.t.Fatal(err)
		}
	}
	end, err := ResumeEnd(base, saved)
	if err != nil {
		r.t.Fatal(err)
	}
	return end
}

// readToEnd returns a stream's bytes and the error behind them. It calls pause between its reads.
func readToEnd(s Stream, pause func()) (all []byte, err error) {
	buf := make([]byte, 32<<10)
	for {
		n, err := s.TryRead(buf)
		all = append(all, buf[:n]...)
		if errors.Is(err, ErrWouldBlock) {
			err = s.WaitRead()
		}
		if err != nil {
			return all, err
		}
		pause()
	}
}

// exchange sends random bytes and an end of file from one host to the other, with pauses at both.
func exchange(t *testing.T, name string, from, to Stream, random *rand.Rand) {
	want := make([]byte, []int{0, 100, 40 << 10, 600 << 10}[random.IntN(4)])
	for i := range want {
		want[i] = byte(random.Uint32())
	}
	pause := func(r *rand.Rand) {
		if r.IntN(8) == 0 {
			time.Sleep(time.Duration(r.Int64N(int64(100 * time.Millisecond))))
		}
	}

	var writing sync.WaitGroup
	defer writing.Wait()
	writer := rand.New(rand.NewPCG(random.Uint64(), 0))
	writing.Go(func() {
		for chunk := range slices.Chunk(want, 1+writer.IntN(16<<10)) {
			pause(writer)
			if err := from.Send(chunk); err != nil {
				t.Errorf("%s: sending: %v", name, err)
				return
			}
		}
		pause(writer)
		if err := from.CloseWrite(); err != nil {
			t.Errorf("%s: closing: %v", name, err)
		}
	})

	time.Sleep(time.Duration(random.IntN(2)) * time.Second) // That closes the receiver's window.
	if got, err := readToEnd(to, func() { pause(random) }); err != io.EOF || !bytes.Equal(got, want) {
		t.Errorf("%s: got %d bytes and %v, want the %d bytes that were sent and an end of file", name, len(got), err, len(want))
	}
}

func TestRelayOutlivesRestartsAtAnyMoment(t *testing.T) {
	seeds := uint64(100)
	if testing.Short() || !bubble.Virtual {
		seeds = 12
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				from, to := nettest.Client4, nettest.Server4
				if seed%4 == 3 {
					from, to = nettest.Client6, nettest.Server6
				}
				r := newRestartRig(t, seed, from, to)
				client, server := r.connect()
				r.setLoss([]float64{0, 0, 0.02}[seed%3])

				var hosts sync.WaitGroup
				hosts.Go(func() { exchange(t, "upstream", client, server, rand.New(rand.NewPCG(seed, 1))) })
				hosts.Go(func() { exchange(t, "downstream", server, client, rand.New(rand.NewPCG(seed, 2))) })

				random := rand.New(rand.NewPCG(seed, 3))
				for range 4 {
					time.Sleep(time.Duration(random.Int64N(int64(time.Millisecond) << random.IntN(10))))
					r.restart(func() { time.Sleep(time.Duration(random.IntN(3)) * 2 * hop) })
				}
				hosts.Wait()
			})
		})
	}
}

// The host has more bytes than a new connection may send at first, and its acknowledgements are lost.
func TestHostMayHaveAllBytesInFlight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRestartRig(t, 0, nettest.Client4, nettest.Server4)
		client, server := r.connect()
		want := bytes.Repeat([]byte("0123456789"), 300<<10)
		r.running.Go(func() {
			if err := errors.Join(server.Send(want), server.CloseWrite()); err != nil {
				t.Error(err)
			}
		})

		var progress atomic.Int64
		got := make(chan []byte)
		r.running.Go(func() {
			all, _ := readToEnd(client, func() { progress.Add(1) })
			got <- all
		})
		r.until(func() bool { return progress.Load() > 20 })

		saved := r.restart(func() {})
		if bubble.Virtual && len(saved.Client.TCP.InFlight) <= 10*saved.Client.TCP.MaxPayload {
			t.Fatalf("%d bytes were in flight, want more than a first window", len(saved.Client.TCP.InFlight))
		}
		if all := <-got; !bytes.Equal(all, want) {
			t.Errorf("the client has %d bytes, want the %d that were sent", len(all), len(want))
		}
	})
}

func TestResetDuringARestartFollowsItsBytes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRestartRig(t, 0, nettest.Client4, nettest.Server4)
		client, server := r.connect()
		r.restart(func() {
			if err := client.Send([]byte("last words")); err != nil {
				t.Error(err)
			}
			time.Sleep(20 * hop)
			client.Reset()
			time.Sleep(20 * hop)
		})

		if got, err := readToEnd(server, func() {}); string(got) != "last words" || !errors.Is(err, system.ECONNRESET) {
			t.Errorf("the server has read %q and %v, want the client's bytes and then its reset", got, err)
		}
	})
}

func TestRestartsKeepTheOptionsOfAConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRestartRig(t, 0, nettest.Client4, nettest.Server4)
		r.connect()
		first := *r.restart(func() {}).Client.TCP
		second := *r.restart(func() {}).Client.TCP

		if elapsed := int32(second.Clock - first.Clock); elapsed < 0 || elapsed > 60_000 {
			t.Errorf("the timestamp has moved by %d ms, want it to go on", elapsed)
		}
		second.Clock = first.Clock
		if got, want := fmt.Sprintf("%+v", second), fmt.Sprintf("%+v", first); got != want || first.ReceiveScale == 0 {
			t.Errorf("after a restart, the connection is\n%s, want\n%s, with window scaling", got, want)
		}
	})
}

func TestDamagedConnectionIsNotRestored(t *testing.T) {
	valid := carryover.TCP{
		Local: netip.AddrPortFrom(nettest.Server4, 1883), Remote: netip.AddrPortFrom(nettest.Client4, 40000), MaxPayload: 1400,
	}
	for name, damage := range map[string]func(*carryover.TCP){
		"no address":   func(c *carryover.TCP) { c.Remote = netip.AddrPort{} },
		"two families": func(c *carryover.TCP) { c.Remote = netip.AddrPortFrom(nettest.Client6, 40000) },
		"no payload":   func(c *carryover.TCP) { c.MaxPayload = 0 },
		"large scale":  func(c *carryover.TCP) { c.SendScale = 15 },
	} {
		s := newTestStack(t, StackConfig{})
		s.Freeze()
		damaged := valid
		damage(&damaged)
		if _, err := s.Restore(&damaged); err == nil {
			t.Errorf("%s: the connection has been restored, want an error", name)
		}

		c, err := s.Restore(&valid)
		if err != nil {
			t.Fatalf("%s: the undamaged connection: %v", name, err)
		}
		c.Close()
	}
}

// A host that faces a closed window probes it ever more rarely.
func TestClosedWindowOpensAfterARestart(t *testing.T) {
	if !bubble.Virtual {
		t.Skip("the probes take minutes to become rare")
	}
	bubble.Test(t, func(t *testing.T) {
		r := newRestartRig(t, 0, nettest.Client4, nettest.Server4)
		client, server := r.connect()
		want := bytes.Repeat([]byte("0123456789"), 1<<20)
		r.running.Go(func() {
			if err := errors.Join(client.Send(want), client.CloseWrite()); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(5 * time.Minute)

		r.restart(func() {})
		began := time.Now()
		got, _ := readToEnd(server, func() {})
		if took := time.Since(began); !bytes.Equal(got, want) || took > 3*time.Second {
			t.Errorf("the server has %d bytes after %v, want the %d that were sent within 3 s", len(got), took, len(want))
		}
	})
}
