package aggregate

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/internal/testbed/results"
	"sheaf/parsers/builtin"
)

var rewriteLeaks = flag.Bool("update-leaks", false, "write the table of TestLeak to docs/data; then run make generate WHAT=figures")

// The clients 10.1.1.1 and 10.1.1.33.
const victim, attacker = 256 + 1, 256 + 33

// tenants divides the clients, including those of testdata, into prefixes of 16 addresses.
var tenants = func() (iso Isolation) {
	for n := range byte(16) {
		iso.Prefixes = append(iso.Prefixes, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, 1, 16 * n}), 28))
	}
	return iso
}()

// A hideout is a place for a secret of 16 hexadecimal digits.
type hideout struct {
	name string
	// packet builds a packet that contains a secret or a guess.
	packet  func(s *segment, secret string) []byte
	ownFlow bool // the guess travels in the victim's flow
}

// toPort returns the packet of a segment with a payload, to a server's port.
func toPort(s *segment, port int, payload []byte) []byte {
	s.Payload = payload
	b := s.Packet()
	b[22], b[23] = byte(port>>8), byte(port)
	codectest.FixSum(b)
	s.Seq += uint32(len(payload))
	return b
}

func inBody(s *segment, secret string) []byte {
	return toPort(s, 1883, codectest.Publish("door/open", `{"token":"`+secret+`"}`, 0))
}

// filler makes a body long enough that the first of its kind goes to zstd.
var filler = strings.Repeat("nothing_happened_for_a_long_time ", 17)

var hideouts = []hideout{
	{name: "body", packet: inBody},
	{name: "long body", packet: func(s *segment, secret string) []byte {
		return toPort(s, 1883, codectest.Publish("log", filler+secret, 0))
	}},
	{name: "topic", packet: func(s *segment, secret string) []byte {
		return toPort(s, 1883, codectest.Publish("keys/"+secret, "on", 0))
	}},
	{name: "NATS reply subject", packet: func(s *segment, secret string) []byte {
		return toPort(s, 4222, []byte("PUB time _INBOX."+secret+" 3\r\nnow\r\n"))
	}},
	{name: "opaque bytes", packet: func(s *segment, secret string) []byte {
		return toPort(s, 7000, []byte("\x01\x00\x00\x10key="+secret))
	}},
	{name: "body, guess in its flow", packet: inBody, ownFlow: true},
}

// An attack guesses at a secret.
type attack struct {
	hideout
	whole bool // whole guesses the entire secret, instead of the ninth character after eight known ones.
	later bool // later puts the guess in a frame after the secret's, instead of the same one.
}

func attacksOn(places []hideout) (all []attack) {
	for _, h := range places {
		all = append(all, attack{h, true, false}, attack{h, true, true}, attack{h, false, false}, attack{h, false, true})
	}
	return all
}

const hexDigits = "0123456789abcdef"

func randomHex(r *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = hexDigits[r.IntN(16)]
	}
	return string(b)
}

// draw returns a guess, a secret for which it is right, and one for which it is wrong.
func (a *attack) draw(r *rand.Rand) (guess, right, wrong string) {
	guess = randomHex(r, 16)
	if a.whole {
		return guess, guess, randomHex(r, 16)
	}
	rest, other := randomHex(r, 7), hexDigits[(strings.IndexByte(hexDigits, guess[8])+1+r.IntN(15))%16]
	return guess, guess[:9] + rest, guess[:8] + string(other) + rest
}

// try runs attack number n on two lanes, of which only one holds the guessed secret. It returns how many bytes
// shorter the guess's frame is on that lane.
func (a *attack) try(t tester, twins [2]*Merger, n int, r *rand.Rand) int {
	guess, right, wrong := a.draw(r)
	now := time.Duration(n) * time.Second
	beside := []byte(randomHex(r, 1+r.IntN(64))) // so that frames end anywhere in a step of padding
	seq, first := r.Uint32(), r.IntN(2)
	var size [2]int
	for i, secret := range []string{right, wrong} {
		m := twins[first^i]
		s := segment{Client: victim, Port: n, Flags: 0x18, Seq: seq}
		add(t, m, now, a.packet(&s, secret))
		if a.later {
			m.Flush(nil, now, FlushEnd)
		}
		if !a.ownFlow {
			s = segment{Client: attacker, Port: n, Flags: 0x18, Seq: seq}
		}
		add(t, m, now, a.packet(&s, guess))
		if m.cfg.Pad != 0 {
			add(t, m, now, toPort(&segment{Client: 99, Port: n, Flags: 0x18}, 9, beside))
		}
		size[i] = len(m.Flush(nil, now, FlushEnd))
	}
	return size[1] - size[0]
}

// A guessScore counts the lanes in which a right guess made a shorter frame than a wrong one, and
// those in which it made a longer one.
type guessScore struct{ shorter, longer int }

// leaks reports whether the two counts differ by more than three standard deviations in the sign test.
func (c guessScore) leaks() bool {
	return math.Abs(float64(c.shorter-c.longer)) > 3*math.Sqrt(float64(c.shorter+c.longer))
}

// measureLeak runs each attack on the given number of lanes, with a new secret each time.
func measureLeak(t tester, cfg Config, attacks []attack, lanes int) []guessScore {
	cfg.Registry, cfg.Limits = builtin.Registry(), wire.DefaultLimits
	cfg.Limits.Templates = 128 // A small table is enough, and quicker to create.
	scores := make([]guessScore, len(attacks))
	r := rand.New(rand.NewPCG(1, 2))
	var twins [2]*Merger
	for range lanes {
		for i, old := range twins {
			l, err := NewLane(cfg)
			if err != nil {
				t.Fatal(err)
			}
			twins[i] = &l.Merger
			if old != nil {
				l.Merger.literals = old.literals // The compressor is expensive to create.
			}
		}
		for n := range attacks {
			d := attacks[n].try(t, twins, n, r)
			scores[n].shorter += b2i(d > 0)
			scores[n].longer += b2i(d < 0)
		}
	}
	return scores
}

// leakSettings are the columns of the published table, each with the attacks that it
// promises to stop.
var leakSettings = []struct {
	name  string
	cfg   Config
	stops func(attack) bool
}{
	{"default", Config{}, nil},
	{"pad 64", Config{Pad: 64}, nil},
	{"off", Config{Compression: -1}, nil},
	{"none", Config{Similarity: ByNothing}, func(a attack) bool { return a.later && !a.whole }},
	{"off, event", Config{Compression: -1, Similarity: ByEvent}, func(a attack) bool {
		return !a.whole && (a.name == "topic" || a.name == "opaque bytes")
	}},
	{"off, none", Config{Compression: -1, Similarity: ByNothing}, func(a attack) bool {
		return !a.whole || a.later && !a.ownFlow
	}},
	{"prefixes", Config{Isolation: tenants}, func(a attack) bool { return !a.ownFlow }},
	{"flows", Config{Isolation: Isolation{Flows: true}}, func(a attack) bool { return !a.ownFlow }},
}

// TestLeak measures what frame sizes reveal under each setting, and what the setting costs. Each setting must stop
// the attacks that it promises to, every secret must leak without one, and the data file must hold the
// results.
func TestLeak(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	t.Parallel()
	const lanes = 400
	attacks := attacksOn(hideouts)
	table := &results.Table{}
	for i, s := range leakSettings {
		for n, c := range measureLeak(t, s.cfg, attacks, lanes) {
			a, cell := attacks[n], "-"
			if i == 0 && (a.whole || a.later) && !c.leaks() || s.stops != nil && s.stops(a) && c.leaks() {
				t.Errorf("%s: %s, whole %v, later %v: %+v", s.name, a.name, a.whole, a.later, c)
			}
			if c.leaks() {
				cell = fmt.Sprint(100 * max(c.shorter-c.longer, c.longer-c.shorter) / lanes)
			}
			row := a.name + ", " + []string{"character", "whole"}[b2i(a.whole)]
			if a.later {
				cell = table.Get(row, s.name) + " / " + cell
			}
			table.Set(row, s.name, cell)
		}
	}
	for _, name := range []string{"fanout-100", "telemetry-40", "mixed-20"} {
		addCosts(t, table, name)
	}
	checkPublished(t, table.CSV())
}

// addCosts adds a row with the bytes of frames that a capture takes under each setting.
func addCosts(t *testing.T, table *results.Table, name string) {
	all, in := codectest.Load(t, "../../testdata/"+name+".pcap.gz", math.MaxInt), 0
	for _, c := range all {
		in += len(c.Data)
	}
	row := fmt.Sprintf("kB of frames for the %d kB of %s", in/1000, name)
	for _, s := range leakSettings {
		p := newPair(t, s.cfg)
		p.late = true // The state is compared only once.
		for _, c := range all {
			p.run(c.Way, c.At, c.Data)
			p.deliver(0)
			p.deliver(1)
		}
		p.settle(all[len(all)-1].At)
		table.Set(row, s.name, fmt.Sprintf("%.1f", float64(p.bytes[0]+p.bytes[1])/1000))
	}
}

// checkPublished checks that the data file holds the table. The figures are the same on every machine.
func checkPublished(t *testing.T, table []byte) {
	const path = "../../docs/data/side-channel.csv"
	if *rewriteLeaks {
		if err := os.WriteFile(path, table, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if stored, err := os.ReadFile(path); !bytes.Equal(stored, table) {
		t.Errorf("%s has (%v)\n%s\nmeasured is (-update-leaks writes it)\n%s", path, err, stored, table)
	}
}
