package topics

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/keylog"
	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
)

// An end is one end of a lane. It counts what it receives.
type end struct {
	*aggregate.Lane
	scanner *Scanner
	counter Counter
	frame   []byte
}

func (e *end) Sending(*parsers.Segment, []byte, []parsers.Span, bool) {}
func (e *end) Received(a *codec.Arrival, literalCost float64)         { e.scanner.Add(a, literalCost) }

func newEnd(t testing.TB, cfg aggregate.Config) *end {
	e := new(end)
	cfg.Registry, cfg.Observer = builtin.Registry(), e
	e.scanner = NewScanner(&e.counter, cfg.Registry, cfg.TLS)
	var err error
	if e.Lane, err = aggregate.NewLane(cfg); err != nil {
		t.Fatal(err)
	}
	return e
}

// send carries packets to the other end, in one frame if they fit.
func (e *end) send(t testing.TB, to *end, packets ...[]byte) {
	for i, p := range packets {
		if err := e.Merger.Add(0, p); err != nil {
			t.Fatal(err)
		}
		if _, why, _ := e.Merger.Deadline(); why == aggregate.FlushFull || i == len(packets)-1 {
			e.frame = e.Merger.Flush(e.frame[:0], 0, aggregate.FlushEnd)
			to.receive(t, e.frame)
		}
	}
}

func (e *end) receive(t testing.TB, frame []byte) {
	if _, _, err := e.Expander.Expand(frame); err != nil {
		t.Fatal(err)
	}
	e.counter.EndFrame()
}

// publishes returns the counts of the received MQTT messages by topic. Unlisted ones have the topic "...".
func (e *end) publishes() map[string]aggregate.EventStats {
	all, _ := e.counter.Snapshot()
	topics := map[string]aggregate.EventStats{}
	for key, stats := range all {
		if key.Rest {
			key.Event = "..."
		}
		if builtin.Registry().MessageName(key.Protocol, key.Name) == "PUBLISH" {
			topics[key.Event] = *stats
		}
	}
	return topics
}

// A client builds the packets of one connection.
type client struct{ codectest.Segment }

func newClient(i int) *client {
	return &client{codectest.Segment{Client: i, Flags: parsers.FlagACK, Window: 500}}
}

func (c *client) write(messages ...[]byte) []byte {
	c.Payload = bytes.Join(messages, nil)
	packet := c.Packet()
	c.Seq += uint32(len(c.Payload))
	return packet
}

func noise(r *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return string(b)
}

// keysOf returns the TLS keys that a capture holds.
func keysOf(t *testing.T, name string) *keylog.Store {
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r, err := pcap.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	store := keylog.NewStore(0)
	for r.KeyLog(store.Add); err == nil; {
		_, err = r.Next()
	}
	return store
}

// The receiver finds the topics that the sender has counted, in every protocol and inside decrypted TLS.
func TestReceiverAgreesWithSender(t *testing.T) {
	names, _ := filepath.Glob("../../../testdata/*.pcap*")
	decrypted, _ := filepath.Glob("../../../testdata/recorded/*.pcapng.gz")
	if len(names) == 0 || len(decrypted) == 0 {
		t.Fatal("no captures")
	}
	for i, name := range append(decrypted, names...) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			var configs [2]aggregate.Config
			if i < len(decrypted) {
				served := func(a netip.AddrPort) bool { return a.Port() < 10_000 }
				configs[0].TLS = seal.NewTable(seal.Config{Served: served}, 1000)
				configs[1].TLS = seal.NewTable(seal.Config{Served: served, Secrets: keysOf(t, name)}, 1000)
			}
			ends := [2]*end{newEnd(t, configs[0]), newEnd(t, configs[1])}
			var burst [][]byte
			all := codectest.Load(t, name, 600)
			for k, c := range all {
				burst = append(burst, c.Data)
				if k == len(all)-1 || all[k+1].Way != c.Way {
					ends[c.Way].send(t, ends[1-c.Way], burst...)
					burst = nil
				}
			}
			topics := 0
			for way, sender := range ends {
				sent := sender.Merger.Stats()
				got, total := ends[1-way].counter.Snapshot()
				if want := SentTotal(sent); math.Abs(total.Bytes-want.Bytes) > 1 || total.LinkPackets != want.LinkPackets {
					t.Errorf("way %d: %+v, want %+v", way, total, want)
				}
				for key, want := range sent.Messages {
					if key.Event == "" {
						continue
					}
					topics++
					// The two ends divide the headers of a packet with several messages differently.
					e, slack := got[key], float64(want.Messages)
					if e == nil || e.Messages != want.Messages || math.Abs(e.BytesOut-want.BytesOut) > want.BytesOut/10+slack {
						t.Errorf("way %d, %+v: %+v, want %+v", way, key, e, want)
					}
				}
			}
			if i < len(decrypted) && topics == 0 {
				t.Error("nothing was decrypted")
			}
		})
	}
}

// Messages that share a packet bear their own costs, and a small message that travels alone bears its packet.
func TestCostsAreAttributed(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
	r, c := rand.New(rand.NewPCG(1, 2)), newClient(1)
	const rounds = 50
	for range rounds {
		site.send(t, hub, c.write(codectest.Publish("same", strings.Repeat("ab", 250), 0), codectest.Publish("noise", noise(r, 500), 0), codectest.Publish("digits", fmt.Sprint(r.Uint64(), r.Uint64(), r.Uint64()), 0)))
		site.send(t, hub, c.write(codectest.Publish("alone", "1", 0)))
	}
	sent := map[string]aggregate.EventStats{}
	for key, e := range site.Merger.Stats().Messages {
		sent[key.Event] = *e
	}
	for where, got := range map[string]map[string]aggregate.EventStats{"sender": sent, "receiver": hub.publishes()} {
		for topic, want := range map[string]struct{ in, least, most, packets float64 }{
			"same": {520, 0, 6, 0}, "noise": {520, 500, 530, 0.94}, "digits": {80, 24, 40, 0.05}, "alone": {50, 0, 3, 1},
		} {
			e := got[topic]
			if out := e.BytesOut / rounds; e.Messages != rounds || out < want.least || out > want.most ||
				math.Abs(float64(e.BytesIn)/rounds-want.in) > 15 || math.Abs(e.LinkPackets/rounds-want.packets) > 0.03 {
				t.Errorf("%s, %s: %+v, want %d times %+v", where, topic, e, rounds, want)
			}
		}
	}
}

// A packet is parsed in parts, and messages may cross their borders.
func TestLongPacket(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
	const n = 3 * maxScan / 37
	site.send(t, hub, newClient(1).write(bytes.Repeat(codectest.Publish("a/long/topic/that/gets/cut/short", "1", 0), n)))
	if got := hub.publishes()["a/long/topic/that/gets/cut/short"]; got.Messages != n {
		t.Errorf("%+v, want %d messages", got, n)
	}
}

// Counts are exact up to the limit. Beyond it an expensive topic is still found, and nothing is lost from the sum.
func TestManyTopics(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{Compression: -1}), newEnd(t, aggregate.Config{})
	r, c := rand.New(rand.NewPCG(1, 2)), newClient(1)
	for i := range maxTopics + 1 {
		site.send(t, hub, c.write(codectest.Publish(fmt.Sprint("t/", i), "1", 0)))
		if i < maxTopics-1 {
			continue
		}
		if got := hub.publishes()["..."]; got.Messages != uint64(i+1-maxTopics) {
			t.Fatalf("%d topics: the rest is %+v", i+1, got)
		}
	}
	const rounds = 2000
	for i := range rounds {
		site.send(t, hub, c.write(codectest.Publish(fmt.Sprint("u/", i), "1", 0), codectest.Publish("late", noise(r, 50), 0)))
	}
	var sum aggregate.EventStats
	got := hub.publishes()
	for _, e := range got {
		AddStats(&sum, &e)
	}
	if frames := float64(maxTopics + 1 + rounds); len(got) != maxTopics+1 || got["late"].Messages < rounds*9/10 || sum.Messages != maxTopics+1+2*rounds || math.Abs(sum.LinkPackets-frames) > 1 {
		t.Errorf("%d rows, %+v in all, and the late topic has %+v", len(got), sum, got["late"])
	}
}

// withAlias returns an MQTT 5 PUBLISH that sets or uses a topic alias.
// sentAndReceived returns the messages of each named topic, as the sender and the receiver of a lane have counted them.
func sentAndReceived(site, hub *end) (sent, received map[string]uint64) {
	byName := func(all map[aggregate.EventKey]*aggregate.EventStats) map[string]uint64 {
		counts := map[string]uint64{}
		for key, stats := range all {
			if key.Event != "" {
				counts[key.Event] += stats.Messages
			}
		}
		return counts
	}
	all, _ := hub.counter.Snapshot()
	return byName(site.Merger.Stats().Messages), byName(all)
}

// The digit at the end of the user name looks like the start of a PUBLISH, whose topic is the password.
func TestResentPieceOfALoginIsNoTopic(t *testing.T) {
	for _, password := range []string{"made-up-word-of-mine", strings.Repeat("made-up-", 6)} {
		body := "\x00\x04MQTT\x04\xc2\x00\x3c\x00\x05meter\x00\x08sensor02\x00" + string(rune(len(password))) + password
		login := append([]byte{0x10, byte(len(body))}, body...)
		site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
		for cut := 1; cut < len(login); cut++ {
			c := newClient(cut)
			first, second := c.write(login[:cut]), c.write(login[cut:])
			site.send(t, hub, first, second, second)
		}
		if sent, received := sentAndReceived(site, hub); len(sent)+len(received) > 0 {
			t.Errorf("the sender lists %v, and the receiver %v", sent, received)
		}
	}
}

func TestLateAndResentMessagesKeepTheirTopics(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
	c := newClient(0)
	publish := func(topic string) []byte { return c.write(codectest.Publish(topic, "21.5", 0)) }
	first, late, other := publish("plant/other"), publish("plant/late"), publish("plant/other")
	for _, packet := range [][]byte{first, other, late, publish("plant/late"), publish("plant/late"), other} {
		site.send(t, hub, packet)
	}
	// The sender has counted the late message before it knew the name.
	const want = "map[plant/late:2 plant/other:3] map[plant/late:3 plant/other:3]"
	if got := fmt.Sprint(sentAndReceived(site, hub)); got != want {
		t.Errorf("the sender and the receiver list %s, want %s", got, want)
	}
}

func TestFlowThatSharesAParserNamesItsTopic(t *testing.T) {
	const flows = 3000
	site, hub := newEnd(t, aggregate.Config{Compression: -1}), newEnd(t, aggregate.Config{})
	for i := range flows {
		site.send(t, hub, newClient(i).write(codectest.Publish("plant/all", "21.5", 0)))
	}
	site.send(t, hub, newClient(flows).write(codectest.Publish("plant/last", "21.5", 0)))
	if got := hub.publishes(); got["plant/last"].Messages != 1 || hub.scanner.shared.outer.Protocol() == parsers.Opaque {
		t.Errorf("the receiver lists %v, or no flow has shared a parser", got)
	}
}

func withAlias(topic string, alias int) []byte {
	return codectest.Publish(topic, string([]byte{3, 0x23, 0, byte(alias), '1'}), 0)
}

var connect5 = []byte("\x10\x0e\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x01c")

func TestTopicAliases(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
	a, b := newClient(1), newClient(2)
	site.send(t, hub, a.write(connect5, withAlias("a", 1)), b.write(connect5, withAlias("b", 1)))
	site.send(t, hub, a.write(withAlias("", 1)), b.write(withAlias("", 1)))
	if got := hub.publishes(); got["a"].Messages != 2 || got["b"].Messages != 2 {
		t.Errorf("the topics are %+v, want 2 messages each on a and b", got)
	}
}

// A peer that makes every parser as large as it can stays within the bound, and its memory is counted.
func TestMemoryIsBounded(t *testing.T) {
	for name, test := range map[string]struct{ flows, aliases int }{"aliases": {40, 64}, "flows": {3000, 1}} {
		site, hub := newEnd(t, aggregate.Config{Compression: -1}), newEnd(t, aggregate.Config{})
		most := 0
		for i := range test.flows {
			c, topic := newClient(i), "topic"
			packets := [][]byte{c.write(connect5)}
			for alias := range test.aliases {
				if test.aliases > 1 {
					topic = fmt.Sprintf("%0*d", parsers.MaxKeyEvent, i*test.aliases+alias)
				}
				packets = append(packets, c.write(withAlias(topic, 1+alias)))
			}
			site.send(t, hub, packets...)
			most = max(most, hub.scanner.Held())
		}
		if got := hub.publishes()["topic"]; test.aliases == 1 && got.Messages != uint64(test.flows) {
			t.Errorf("%s: the topic has %+v, want %v messages", name, got, test.flows)
		}
		held, before := hub.scanner.Held(), heap()
		hub.scanner, hub.counter = nil, Counter{}
		freed := before - heap()
		runtime.KeepAlive([]*end{site, hub})
		if bound := MostHeld(int(wire.DefaultLimits.Flows)); most > bound || most < maxFlowBytes*3/4 || freed > held*11/10 {
			t.Errorf("%s: %d bytes counted and %d freed; at most %d of %d", name, held, freed, most, bound)
		}
	}
}

func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // A sync.Pool is emptied by the second collection.
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestClosedFlowIsForgotten(t *testing.T) {
	site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
	a, b := newClient(1), newClient(2)
	site.send(t, hub, a.write(connect5), b.write(connect5))
	open := hub.scanner.flowsUse
	a.Flags, b.Flags = parsers.FlagACK|parsers.FlagFIN, parsers.FlagACK|parsers.FlagFIN
	site.send(t, hub, a.write(), b.write())
	if open == 0 || hub.scanner.flowsUse != 0 {
		t.Errorf("%d bytes while open, %d afterwards", open, hub.scanner.flowsUse)
	}
}

// steadyArrivals returns a function that counts a frame with one message. Its topics take turns.
func steadyArrivals(topics int) func() {
	var counter Counter
	s := NewScanner(&counter, builtin.Registry(), nil)
	g := &codec.Group{Kind: 1, Members: make([]codec.Member, 1), Spans: make([]codec.Span, 1), Cost: codec.Cost{Bits: 80}}
	arrivals := make([]codec.Arrival, topics)
	for i := range arrivals {
		a := &arrivals[i]
		_ = new(parsers.Decoder).Decode(newClient(1).write(codectest.Publish(fmt.Sprintf("plant/%04d/state", i), `{"seq":12,"temperature":21.5}`, 0)), &a.Segment)
		a.Group, a.Payload = g, a.Segment.Payload()
	}
	i, seq := 0, uint32(0)
	next := func() {
		a := &arrivals[i%topics]
		a.Segment.Seq = seq
		s.Add(a, 1)
		counter.EndFrame()
		i, seq = i+1, seq+uint32(len(a.Payload))
	}
	for range 4 * topics {
		next()
	}
	return next
}

func TestSteadyStateDoesNotAllocate(t *testing.T) {
	for _, topics := range []int{5, 4 * maxTopics} {
		// The race detector empties a sync.Pool at random, which the integer average hides.
		if n := testing.AllocsPerRun(1000, steadyArrivals(topics)); n != 0 {
			t.Errorf("%d topics: %v allocations per message", topics, n)
		}
	}
}

func BenchmarkCount(b *testing.B) {
	for _, topics := range []int{5, 4 * maxTopics} {
		b.Run(fmt.Sprint(topics, "-topics"), func(b *testing.B) {
			b.ReportAllocs()
			for next := steadyArrivals(topics); b.Loop(); {
				next()
			}
		})
	}
}

// BenchmarkDecode shows what counting adds to the decoder, per message and per copy of a fan-out.
func BenchmarkDecode(b *testing.B) {
	for _, copies := range []int{1, 100} {
		r, site := rand.New(rand.NewPCG(1, 2)), newEnd(b, aggregate.Config{})
		clients, frames := make([]*client, copies), make([][]byte, 2000)
		for i := range clients {
			clients[i] = newClient(i)
		}
		for i := range frames {
			message := codectest.Publish(fmt.Sprintf("plant/%d/state", i%5), fmt.Sprintf(`{"seq":%d,"temperature":%.1f}`, i, 20+r.NormFloat64()), 0)
			for _, c := range clients {
				_ = site.Merger.Add(0, c.write(message))
			}
			frames[i] = site.Merger.Flush(nil, 0, aggregate.FlushEnd)
		}
		for _, counts := range []bool{false, true} {
			b.Run(fmt.Sprintf("copies=%d/counts=%v", copies, counts), func(b *testing.B) {
				for b.Loop() {
					hub := newEnd(b, aggregate.Config{})
					if !counts {
						hub.Lane, _ = aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
					}
					for _, frame := range frames {
						hub.receive(b, frame)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(frames)*copies), "ns/packet")
			})
		}
	}
}
