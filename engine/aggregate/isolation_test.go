package aggregate

import (
	"bytes"
	"crypto/sha512"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// fromRouter returns a hideout in packets whose addresses are the same for victim and attacker.
func fromRouter(name string, change func(packet []byte)) hideout {
	return hideout{name: name, packet: func(_ *segment, secret string) []byte {
		b := segment{Payload: []byte(secret)}.Packet()
		change(b)
		codectest.FixIP(b)
		return b
	}}
}

var rareHideouts = []hideout{
	{name: "number in a hole", packet: func(s *segment, secret string) []byte {
		return toPort(s, 4222, fmt.Appendf(nil, "PUB time _INBOX.a.%d 0\r\n\r\n", 100+int(sha512.Sum512([]byte(secret))[0])))
	}},
	fromRouter("ICMP error", func(b []byte) { b[9], b[20] = 1, 3 }),
	fromRouter("fragment", func(b []byte) { b[6], b[7] = 0x20, 3 }),
	fromRouter("malformed packet", func(b []byte) { b[3]++ }),
}

// blind checks that an observation depends on the secret without isolation, and is the same for a right and a
// wrong guess under each given isolation.
func blind(t *testing.T, observe func(cfg Config, secret, guess string) string, under ...Isolation) {
	t.Helper()
	for _, iso := range append(under, Isolation{}) {
		r, differ := rand.New(rand.NewPCG(3, 4)), 0
		cfg := Config{Isolation: iso, Limits: roomy(64)}
		for n := range 8 {
			guess, right, wrong := (&attack{whole: n%2 == 0}).draw(r)
			differ += b2i(observe(cfg, right, guess) != observe(cfg, wrong, guess))
		}
		if iso.on() != (differ == 0) {
			t.Errorf("%+v: the secret shows in %d of 8", iso, differ)
		}
	}
}

// coded returns the control field, the literals and the deadline of a frame with the given packets.
func coded(t tester, m *Merger, packets ...[]byte) string {
	for _, b := range packets {
		add(t, m, 0, b)
	}
	at, _, _ := m.Deadline()
	m.Flush(nil, 0, FlushEnd)
	return fmt.Sprintf("%x %x %v", m.control, m.bodies, at)
}

// The bits and the time of the frame with a guess do not depend on another domain's secret, for single flows and
// for a fan-out.
func TestIsolationIsExact(t *testing.T) {
	for _, h := range slices.Concat(hideouts, rareHideouts) {
		for _, flows := range []int{1, 3} {
			if h.ownFlow {
				continue
			}
			t.Run(fmt.Sprint(h.name, " ", flows), func(t *testing.T) {
				send := func(m *Merger, client int, text string) string {
					var packets [][]byte
					for port := range flows {
						packets = append(packets, h.packet(&segment{Client: client, Port: port, Flags: 0x18}, text))
					}
					return coded(t, m, packets...)
				}
				blind(t, func(cfg Config, secret, guess string) string {
					m := newMerger(t, cfg)
					send(m, victim, secret)
					return send(m, attacker, guess)
				}, tenants, Isolation{Flows: true})
			})
		}
	}
}

// The guess also takes the same bits and literals if it shares a frame with the secret.
func TestIsolationWithinAFrame(t *testing.T) {
	for _, h := range slices.Concat(hideouts, rareHideouts) {
		t.Run(h.name, func(t *testing.T) {
			blind(t, func(cfg Config, secret, guess string) string {
				m := newMerger(t, cfg)
				add(t, m, 0, h.packet(&segment{Client: victim}, secret))
				add(t, m, 0, h.packet(&segment{Client: attacker}, guess))
				g := &m.pending.list[len(m.pending.list)-1]
				m.Flush(nil, 0, FlushEnd)
				return fmt.Sprintf("%.3f %d", g.Cost.Bits, g.Cost.Literals)
			}, tenants, Isolation{Flows: true})
		})
	}
}

// Random payloads are looked up by their first bytes, which must not work across domains.
func TestIsolationOfNoise(t *testing.T) {
	blind(t, func(cfg Config, secret, guess string) string {
		m := newMerger(t, cfg)
		send := func(s *segment, text string) string {
			b := sha512.Sum512([]byte(text))
			return coded(t, m, toPort(s, 7000, b[:]))
		}
		own := &segment{Client: attacker}
		send(own, "")
		send(&segment{Client: victim}, secret)
		return send(own, guess)
	}, tenants, Isolation{Flows: true})
}

// A new connection with the addresses and ports of a closed one inherits none of its state.
func TestIsolationOfConnections(t *testing.T) {
	for _, h := range append(rareHideouts[:1:1], hideouts...) {
		t.Run(h.name, func(t *testing.T) {
			blind(t, func(cfg Config, secret, guess string) (last string) {
				m := newMerger(t, cfg)
				for _, text := range []string{secret, guess} {
					b := h.packet(&segment{Seq: 1, Flags: 0x18}, text)
					last = coded(t, m, toPort(&segment{Flags: parsers.FlagSYN}, int(b[22])<<8|int(b[23]), nil), b)
				}
				return last
			}, Isolation{Flows: true})
		})
	}
}

// Decrypted content belongs to its flow's domain. Hellos and tickets are not replaced by references.
func TestIsolationInsideTLS(t *testing.T) {
	blind(t, func(cfg Config, secret, guess string) string {
		l := newTLSLane(t, cfg, 4)
		for i, text := range []string{secret, guess} {
			client := []int{victim, attacker}[i]
			c := sealtest.New(seal.Suites()[0], byte(i), func(int) int { return 0 })
			l.logs[sealtest.Server].Add(c.Random, c.Secrets, 0)
			c.Handshake()
			all := c.Segments(true, false)
			hello := slices.IndexFunc(all, func(s sealtest.Segment) bool { return len(s.Payload) > 0 })
			l.pass(client, all[:hello+1])
			if marked := l.ends[sealtest.Client].Merger.pending.list[:1][0].Opened; marked == cfg.Isolation.on() {
				t.Errorf("%+v: a ClientHello is marked: %v", cfg.Isolation, marked)
			}
			l.pass(client, all[hello+1:])
			before := l.records()
			c.Data(sealtest.Server, codectest.Publish("door/open", text, 0))
			l.pass(client, c.Segments(false, false))
			if l.records() != before+1 {
				t.Fatal("the record was not opened")
			}
		}
		return string(l.frame)
	}, tenants, Isolation{Flows: true})
}

// Literals are compressed together within a domain, and only there.
func TestLiteralsOfDomains(t *testing.T) {
	text := randomHex(rand.New(rand.NewPCG(7, 8)), 200)
	c := compressor{level: 3, pool: new(Pool)}
	size := func(domains ...codec.Domain) int {
		var groups []codec.Group
		for _, d := range domains {
			groups = append(groups, codec.Group{Domain: d, Cost: codec.Cost{Literals: 2 * len(text)}}, codec.Group{})
		}
		in := bytes.Repeat([]byte(text), 2*len(domains))
		out, coding := c.compress(in, groups, nil)
		if got, err := new(decompressor).decompress(wire.Frame{Literals: out, Coding: coding}); err != nil || !bytes.Equal(got, in) {
			t.Fatalf("with the domains %v, the literals decompress to %q, %v, want %q", domains, got, err, in)
		}
		return len(out)
	}
	if one, same, apart := size(1), size(1, 1, 1), size(1, 2, 1); same > one+8 || apart != 3*one {
		t.Errorf("%d bytes once, %d three times in a domain, %d in two by turns", one, same, apart)
	}
}

func TestDomainsOfPrefixes(t *testing.T) {
	iso, err := ParseIsolation([]string{"10.1.1.9/24", "10.0.0.0/8", " 10.1.1.7", "fd01::/64"})
	if err != nil {
		t.Fatal(err)
	}
	m := newMerger(t, Config{Isolation: iso})
	of := map[codec.Domain]int{}
	domains := [][][2]string{
		{{"10.1.1.1", "192.0.2.1"}, {"10.1.1.255", "192.0.2.2"}},
		{{"10.1.2.0", "192.0.2.1"}, {"10.1.0.255", "192.0.2.1"}},
		{{"10.1.1.7", "192.0.2.1"}},
		{{"192.0.2.1", "10.1.1.1"}},
		{{"10.1.1.1", "10.2.0.1"}},
		{{"fd01::1", "fd02::1"}, {"fd01::2", "fd03::1"}},
		{{"192.0.2.1", "192.0.2.2"}, {"fd02::1", "fd03::1"}},
	}
	for i, flows := range domains {
		for _, ends := range flows {
			f, src := &flow{}, netip.MustParseAddr(ends[0])
			f.Key = parsers.FlowKey{Version: uint8(4 + 2*b2i(src.Is6())), DstPort: 1883}
			copy(f.Key.Src[:], src.AsSlice())
			copy(f.Key.Dst[:], netip.MustParseAddr(ends[1]).AsSlice())
			d := m.domain(f, parsers.FlagSYN)
			if other, ok := of[d]; ok && other != i || d == 0 {
				t.Errorf("%v is of the domain of %v", ends, domains[other])
			}
			of[d] = i
		}
	}
	if len(of) != len(domains) {
		t.Errorf("%d domains, expected %d", len(of), len(domains))
	}
	for _, s := range []string{"", "flow", "10.0.0.0/33", "::ffff:10.0.0.0/104"} {
		if _, err := ParseIsolation([]string{s}); err == nil {
			t.Errorf("%q is accepted", s)
		}
	}
}

func TestGrant(t *testing.T) {
	flows, listed := Config{Isolation: Isolation{Flows: true}}, Config{Isolation: tenants}
	for i, tt := range []struct{ here, there, want Config }{
		{},
		{listed, Config{}, listed},
		{listed, listed, listed},
		{Config{}, listed, flows},
		{listed, flows, flows},
		{flows, listed, flows},
		{Config{Pad: 16}, Config{Pad: 64}, Config{Pad: 64}},
		{Config{Pad: 64}, Config{}, Config{Pad: 64}},
	} {
		tt.here.Grant(tt.there.Privacy())
		if !reflect.DeepEqual(tt.here, tt.want) {
			t.Errorf("case %d: %+v", i, tt.here)
		}
	}
}

// Captures of all protocols are rebuilt exactly with isolation and padding, also when the tables are always full.
func TestIsolatedCaptures(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	recorded, _ := filepath.Glob("../../testdata/recorded/[anr]*.pcap*")
	for i, name := range append(captures(t), recorded...) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			all := codectest.Load(t, name, 1_500)
			for k, limits := range []wire.Limits{wire.DefaultLimits, roomy(2 + i%7)} {
				p := newPair(t, Config{Limits: limits, Pad: 32, Isolation: []Isolation{tenants, {Flows: true}}[(i+k)%2]})
				p.long = k > 0
				for _, c := range all {
					p.run(c.Way, c.At, c.Data)
					if len(p.frame)%32 != 0 {
						t.Fatalf("a frame of %d bytes", len(p.frame))
					}
				}
				p.settle(1 << 62)
			}
		})
	}
}

// Padding is counted as PartPadding, and changes no other counter.
func TestPaddingIsCounted(t *testing.T) {
	var s [2]*Stats
	for i, pad := range []int{0, 256} {
		m := newMerger(t, Config{Pad: pad})
		coded(t, m, codectest.UDP())
		m.Report([]byte("before"), 0)
		s[i] = m.Stats()
	}
	want := s[0].Out
	want[PartPadding] += float64(512 - s[0].BytesFrames)
	if s[1].BytesFrames != 512 || s[1].Out != want {
		t.Errorf("%d bytes: %v, expected 512: %v", s[1].BytesFrames, s[1].Out, want)
	}
}
