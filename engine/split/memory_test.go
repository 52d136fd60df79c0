package split

import (
	"errors"
	"log/slog"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"time"

	"sheaf/engine/packet/prefixmap"
	"sheaf/engine/split/hold"
	"sheaf/engine/split/hosttcp"
	"sheaf/netstack"
	"sheaf/parsers/builtin"
)

// BenchmarkIdleConnection reports the memory that an idle MQTT connection takes in one gateway,
// without the codec's flow. The hosts are stacks too, so their part is measured alone and subtracted.
func BenchmarkIdleConnection(b *testing.B) {
	for b.Loop() {
		hostsHeap, _ := idleMemory(b, false)
		heap, stacks := idleMemory(b, true)
		b.ReportMetric((heap-hostsHeap)/2, "heap-B/conn")
		b.ReportMetric(stacks/2, "stack-B/conn")
	}
}

// idleMemory returns the bytes per connection between two hosts, with or without two gateways between them.
func idleMemory(b *testing.B, gateways bool) (heap, stacks float64) {
	const connections = 1000
	var wires sync.WaitGroup
	defer wires.Wait()
	join := func(x, y *netstack.Stack) {
		wires.Go(func() { carry(x, y) })
		wires.Go(func() { carry(y, x) })
	}
	newStack := func() *netstack.Stack {
		s, err := netstack.NewStack(netstack.StackConfig{})
		check(b, err)
		return s
	}
	clients, servers := newStack(), newStack()
	defer clients.Close()
	defer servers.Close()
	if gateways {
		l := &link{start: time.Now().Add(-sec)}
		l.site, l.hub = l.newStackGateway(b), l.newStackGateway(b)
		defer l.site.proxy.hosts.Close()
		defer l.hub.proxy.hosts.Close()
		l.up()
		defer l.down()
		join(clients, l.site.proxy.hosts.Stack())
		join(servers, l.hub.proxy.hosts.Stack())
	} else {
		join(clients, servers)
	}
	hosts := make(chan netstack.Stream, 2*connections)
	_, err := servers.Listen(netstack.ListenConfig{Prefixes: []netip.Prefix{netip.PrefixFrom(broker.Addr(), 32)}, Serve: func(r netstack.Request) {
		s, err := r.Accept()
		check(b, err)
		if err == nil {
			check(b, errors.Join(receive(s), s.Send([]byte(connack))))
			hosts <- s
		}
	}})
	check(b, err)

	before := liveMemory()
	const batch = 100 // It fits the stacks' queues.
	for first := 0; first < connections; first += batch {
		var all sync.WaitGroup
		for i := first; i < first+batch; i++ {
			all.Go(func() {
				s, err := clients.Dial(b.Context(), netip.AddrPortFrom(netip.MustParseAddr("10.1.0.7"), uint16(1024+i)), broker)
				check(b, err)
				if err == nil {
					connect := "\x10\x0e\x00\x04MQTT\x04\x02\x00\x3c\x00\x02" + string([]byte{'0' + byte(i/64), '0' + byte(i%64)})
					check(b, errors.Join(s.Send([]byte(connect)), receive(s)))
					hosts <- s
				}
			})
		}
		all.Wait()
	}
	after := liveMemory()
	runtime.KeepAlive(hosts)
	return (float64(after.HeapAlloc) - float64(before.HeapAlloc)) / connections, (float64(after.StackInuse) - float64(before.StackInuse)) / connections
}

func (l *link) newStackGateway(b *testing.B) *gateway {
	g := new(gateway)
	forStreams, forHosts := ShareMemory(0)
	var x *Proxy
	hosts := hosttcp.New(hosttcp.Config{Memory: forHosts, Handlers: func() hosttcp.Handlers { return hosttcp.Handlers{Carrier: x} }})
	x = New(Config{Hosts: hosts, Router: g, Memory: forStreams, Clock: l.now, Log: slog.New(slog.DiscardHandler)})
	err := x.Configure(&Options{Policy: hold.NewPolicy(hold.Settings{Burst: burst}, builtin.Registry()), Heartbeat: time.Minute})
	check(b, err)
	g.Peer = x.NewPeer(PeerConfig{PrefixMap: func() *prefixmap.Map { return nil }, Wake: func() {}})
	g.SetMemory(1 << 30)
	return g
}

// carry passes one stack's packets to another until the first is closed.
func carry(from, to *netstack.Stack) {
	bufs, sizes := [][]byte{make([]byte, netstack.MaxPacket)}, make([]int, 1)
	for n, err := from.Read(bufs, sizes); err == nil; n, err = from.Read(bufs, sizes) {
		if n > 0 {
			to.Input([][]byte{bufs[0][:sizes[0]]})
		}
	}
}

// receive waits for some bytes.
func receive(s netstack.Stream) error {
	for {
		if _, err := s.TryRead(make([]byte, 64)); !errors.Is(err, netstack.ErrWouldBlock) {
			return err
		}
		if err := s.WaitRead(); err != nil {
			return err
		}
	}
}

// liveMemory collects garbage often enough to empty the pools and shrink the stacks.
func liveMemory() (m runtime.MemStats) {
	for range 4 {
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return m
}

func check(b *testing.B, err error) {
	if err != nil {
		b.Error(err)
	}
}
