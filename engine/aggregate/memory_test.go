package aggregate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/forge"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/engine/wire"
)

// gatewayLimits are about those of a gateway's lane.
var gatewayLimits = wire.Limits{Flows: 1 << 14, Templates: 1 << 12, Bodies: 3 << 20, Packets: 1 << 11, Bytes: 1 << 20, Model: 4 << 20, History: 4 << 20}

// heap returns the size of all reachable objects.
func heap() int {
	runtime.GC()
	runtime.GC() // A sync.Pool is emptied only by the second collection.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// wantCounted compares a lane's reported memory with what the heap loses when the lane is freed.
func wantCounted(t *testing.T, lane **Lane) {
	t.Helper()
	m, with := (*lane).Memory(), heap()
	*lane = nil
	counted, held := m.Received+m.Sent, with-heap()
	t.Logf("%d kB are held, counted as %d received and %d sent", held>>10, m.Received>>10, m.Sent>>10)
	if held > counted+128<<10 || counted > held*3/2+1<<20 {
		t.Error("the count is wrong")
	}
}

// Whatever a peer sends, a lane holds no more than it reports, and reports no more than its limits allow.
func TestMemoryIsCountedAsHeld(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	flows := int(gatewayLimits.Flows)
	for _, tt := range []struct {
		name   string
		attack func(*forge.Peer)
		seals  bool
		want   error
	}{
		{name: "bodies", attack: func(p *forge.Peer) { p.Bodies(512) }},
		{name: "sets", attack: func(p *forge.Peer) { p.Sets(300) }},
		{name: "contexts", attack: func(p *forge.Peer) { p.Contexts(0, 6*flows, false) }},
		{name: "extras", attack: func(p *forge.Peer) { p.Contexts(0, flows+2000, true) }},
		{name: "model", attack: (*forge.Peer).Model},
		{name: "history", attack: (*forge.Peer).History},
		{name: "buffers", attack: (*forge.Peer).Buffers},
		{name: "all", attack: (*forge.Peer).Memory},
		{"keys", func(p *forge.Peer) { p.Records(flows/2, 2) }, true, ErrLimit},
		{"records", func(p *forge.Peer) { p.Records(1000, 16000) }, true, ErrLimit},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg, most := Config{Limits: gatewayLimits}, MostReceived(gatewayLimits)
			var sealer codec.Sealer
			if tt.seals {
				cfg.TLS, sealer = seal.NewTable(seal.Config{Served: sealtest.Served}, flows), seal.NewTable(seal.Config{}, 0)
				most += MostSealed(gatewayLimits)
			}
			peer := forge.Attacker(gatewayLimits, sealer)
			tt.attack(peer)
			cfg.Registry = fuzzRegistry
			lane, err := NewLane(cfg)
			for i := 0; i < len(peer.Frames) && err == nil; i++ {
				_, _, err = lane.Expander.Expand(peer.Frames[i])
				if held := lane.Memory().Received; held > most {
					t.Fatalf("%d bytes held, %d at most", held, most)
				}
			}
			if !errors.Is(err, tt.want) {
				t.Fatalf("%v, expected %v", err, tt.want)
			}
			wantCounted(t, &lane)
			runtime.KeepAlive(peer) // a lane borrows the last frame
		})
	}
}

// Ten thousand connections fit within a gateway's limits, and cost no more bytes than without limits.
func TestTenThousandConnections(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	var bytes [2]int
	for i, limits := range []wire.Limits{wire.DefaultLimits, gatewayLimits} {
		p, fan := newPair(t, Config{Limits: limits}), codectest.NewFanout(10_000)
		for round := range 5 {
			if round == 3 {
				p.bytes = [2]int{}
			}
			fan.Send(func(int) []byte { return codectest.Publish("a/b", fmt.Sprint("round ", round), 1+round) }, p.run)
		}
		bytes[i] = p.bytes[0] + p.bytes[1]
		if n := p.ends[1].Merger.Stats().Evicted; n > 0 {
			t.Errorf("%d flows gave way", n)
		}
		wantCounted(t, &p.ends[1])
		runtime.KeepAlive(p)
	}
	t.Logf("40,000 packets take %d bytes, and %d under the widest limits", bytes[1], bytes[0])
	if bytes[1] > bytes[0]*5/4+1000 {
		t.Error("too many")
	}
}

// Flows without payload have no scanner and are counted at less, also after evictions.
func TestFlowsWithoutPayloadAreCounted(t *testing.T) {
	lane := newPair(t, Config{Limits: gatewayLimits}).ends[0]
	m := &lane.Merger
	add(t, m, 0, segment{Port: 1, Flags: 0x18, Payload: codectest.Publish("a", "b", 0)}.Packet())
	before := m.flows.scanned
	for i := range 3 * int(gatewayLimits.Flows) {
		add(t, m, time.Duration(1+i), segment{Client: i, Flags: 0x10}.Packet())
		if i%512 == 511 {
			m.Flush(nil, time.Duration(1+i), FlushEnd)
		}
	}
	if before != 1 || m.flows.scanned != 0 {
		t.Errorf("%d scanners before the eviction and %d after it, want 1 and 0", before, m.flows.scanned)
	}
	wantCounted(t, &lane)
}

// A large group at each position of a frame in turn must not leave a large array at every position.
func TestGroupsGiveUpTheirArrays(t *testing.T) {
	lane := newPair(t, Config{}).ends[0]
	m := &lane.Merger
	for place := range 80 {
		for i := range place {
			add(t, m, 0, []byte{byte(i)})
		}
		for i := range 1000 {
			add(t, m, 0, segment{Client: i, Flags: 0x10}.Packet())
		}
		m.Flush(nil, 0, FlushEnd)
		if m.pending.kept > maxKept+1<<18 {
			t.Fatalf("%d bytes are kept", m.pending.kept)
		}
	}
	wantCounted(t, &lane)
}

// If TLS connections with unfinished records exceed the memory bound, some stay encrypted and the epoch continues.
// Closed connections make room for others.
func TestTLSPastItsBoundIsCarried(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	limits := gatewayLimits
	limits.Flows = 1 << 11
	l := newTLSLane(t, Config{Limits: limits}, 1<<11)
	const room, clients = 256, 400
	for round := range 2 {
		var rest [clients][]sealtest.Segment
		for i := range rest {
			c := sealtest.New(seal.Suites()[0], byte(i), func(int) int { return 0 })
			l.logs[sealtest.Server].Add(c.Random, c.Secrets, 0)
			c.Handshake()
			c.Update(sealtest.Client)
			c.Update(sealtest.Server)
			c.Data(sealtest.Client, []byte("hello"))
			l.pass(round*clients+i, c.Segments(true, false))
			c.Data(sealtest.Server, make([]byte, 16000))
			rest[i] = c.Segments(false, true)
			s := &rest[i][0]
			l.pass(round*clients+i, []sealtest.Segment{{Side: s.Side, Flags: s.Flags, Seq: s.Seq, Payload: s.Payload[:100]}})
			s.Seq, s.Payload = s.Seq+100, s.Payload[100:]
		}
		held, _ := l.tables[sealtest.Client].Held()
		t.Logf("%d bytes of %d", held, MostSealed(limits))
		for i := range rest {
			l.pass(round*clients+i, rest[i])
		}
		if s := l.ends[sealtest.Server].Merger.Stats().TLS; int(s.Connections) != (1+round)*room || s.Carried[seal.CarriedMemory] < clients-room {
			t.Errorf("round %d: %+v", round, s)
		}
	}
}

// Connections from earlier epochs, which the peer has forgotten, are evicted for new ones.
func TestTLSOfEarlierEpochsIsEvicted(t *testing.T) {
	cfg := Config{Limits: gatewayLimits, Registry: fuzzRegistry, TLS: seal.NewTable(seal.Config{}, 0)}
	cfg.Limits.Flows = 1 << 11
	for epoch := range uint16(12) {
		peer := forge.Attacker(cfg.Limits, seal.NewTable(seal.Config{}, 0))
		peer.Port += epoch
		peer.Records(256, 2)
		lane, err := NewLane(cfg)
		for i := 0; i < len(peer.Frames) && err == nil; i++ {
			_, _, err = lane.Expander.Expand(peer.Frames[i])
		}
		if held, _ := cfg.TLS.Held(); err != nil || held > MostSealed(cfg.Limits) {
			t.Fatalf("epoch %d: %d bytes, %v", epoch, held, err)
		}
	}
	cfg.TLS.Clear()
	if received, sent := cfg.TLS.Held(); received+sent != 0 {
		t.Errorf("%d and %d bytes are left", received, sent)
	}
}

// A hub holds two lanes for each site. Their tables must follow use, not the limits or the age.
func TestLightSiteMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	cfg := Config{Limits: wire.DefaultLimits, Registry: fuzzRegistry, Pool: new(Pool)}
	for _, tt := range []struct{ messages, limit int }{{0, 40 << 10}, {43_200, 140 << 10}} {
		p, fan, random := newPair(t, cfg), codectest.NewFanout(5), rand.New(rand.NewPCG(1, 2))
		for round := range tt.messages / 5 {
			fan.Now += 10 * time.Second
			fan.Send(func(i int) []byte {
				reading := fmt.Sprintf(`{"at":%d,"temperature":%.1f,"humidity":%d,"seq":%d}`,
					1700000000000+fan.Now.Milliseconds()+random.Int64N(4), 20+random.Float64(), 40+random.IntN(5), round)
				return codectest.Publish(fmt.Sprint("site/sensor/", i), reading, 1+round)
			}, p.run)
		}
		for i := range p.ends {
			m, with := p.ends[i].Memory(), heap()
			p.ends[i] = nil
			held := with - heap()
			t.Logf("%d messages: %d bytes on the heap, %+v counted", tt.messages, held, m)
			if max(held, m.Received+m.Sent) > tt.limit {
				t.Errorf("want at most %d", tt.limit)
			}
		}
		runtime.KeepAlive(p)
	}
}
