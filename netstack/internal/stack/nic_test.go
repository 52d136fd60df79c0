package stack

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A pair is a stack that dials from foreign addresses, and one that listens on foreign addresses.
type pair struct {
	clients, servers *Stack
	accepted         chan relay.Stream
}

func newPair(t testing.TB) *pair { return newPairWith(t, carry) }

// newPairWith is like newPair, but the given function carries the clients' packets.
func newPairWith(t testing.TB, carryClients func(from, to *Stack)) *pair {
	var wires sync.WaitGroup
	t.Cleanup(wires.Wait)
	newStack := func() *Stack {
		s, err := New(Config{MTU: 1500, Queue: 512, Buffer: 1 << 16, Memory: budget.New(1<<40, 1<<16), TimeWait: time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close(func() {}) })
		return s
	}
	p := &pair{clients: newStack(), servers: newStack(), accepted: make(chan relay.Stream, 1)}
	wires.Go(func() { carryClients(p.clients, p.servers) })
	wires.Go(func() { carry(p.servers, p.clients) })
	_, err := p.servers.Listen(ListenConfig{
		Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/16")}, Pending: 8, Handshake: time.Minute,
		Owner: func(netip.Addr) string { return "" },
		Serve: func(r *Request) {
			s, err := r.Accept()
			if err != nil {
				t.Error(err)
			}
			p.accepted <- s
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// connect opens a connection between the ith client address and the ith server address.
func (p *pair) connect(t testing.TB, i int) (client, server relay.Stream) {
	host := func(network byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, network, byte(i >> 8), byte(i)}), 1883)
	}
	client, err := p.clients.Dial(t.Context(), host(1), host(2))
	if err != nil {
		t.Fatal(err)
	}
	return client, <-p.accepted
}

func sendByte(t testing.TB, from, to relay.Stream) {
	b := []byte{1}
	if err := from.Send(b); err != nil {
		t.Fatal(err)
	}
	for _, err := to.TryRead(b); err != nil; _, err = to.TryRead(b) {
		if err != relay.ErrWouldBlock || to.WaitRead() != nil {
			t.Fatal(err)
		}
	}
}

// Both the dialling and the listening stack keep few addresses on each NIC, and reuse their NICs.
func TestDistinctAddressesAreSpreadOverNICs(t *testing.T) {
	const connections = connectionsOfMain + connectionsPerNIC + 1
	p := newPair(t)
	for round := range 2 {
		var streams []relay.Stream
		for i := range connections {
			client, server := p.connect(t, round*connections+i)
			sendByte(t, client, server)
			sendByte(t, server, client)
			streams = append(streams, client, server)
		}
		for _, s := range []*Stack{p.clients, p.servers} {
			perNIC := map[int]int{}
			for f := range s.accounts.byFlow {
				local, _ := s.accounts.byFlow[f].ep.GetLocalAddress()
				perNIC[int(local.NIC)]++
			}
			if s.nics.lastID != 3 || perNIC[1] > connectionsOfMain || max(perNIC[2], perNIC[3]) > connectionsPerNIC {
				t.Errorf("round %d: %d NICs have these connections: %v", round, s.nics.lastID, perNIC)
			}
		}
		for _, s := range streams {
			s.Reset()
			s.Close()
		}
	}
}

// BenchmarkManyAddresses measures a message beside idle connections that all have their own addresses.
func BenchmarkManyAddresses(b *testing.B) {
	p, open := newPair(b), 0
	for _, c := range []struct {
		name        string
		connections int
	}{{"100", 100}, {"20000", 20_000}} {
		var client, server relay.Stream
		began, before := time.Now(), open
		for ; open < c.connections; open++ {
			client, server = p.connect(b, open)
		}
		setUp := time.Since(began) / time.Duration(open-before)
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				sendByte(b, client, server)
			}
			b.ReportMetric(float64(setUp), "ns/set-up")
		})
	}
}
