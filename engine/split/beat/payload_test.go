package beat

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/wsframe"
)

func be32(n uint32) string { return string(binary.BigEndian.AppendUint32(nil, n)) }
func le32(n uint32) string { return string(binary.LittleEndian.AppendUint32(nil, n)) }

// ping lets the client send so many pings, 10 s apart, and returns their payloads and how many of them have crossed.
func (p *pair) ping(count int, payload func(i uint32) string) (sent []string, crossed int) {
	for i := range uint32(count) {
		sent = append(sent, payload(i))
		p.beat[client] = frame(client, opPing, sent[i])
		if p.idle(1) > 0 {
			crossed++
		}
	}
	return sent, crossed
}

func TestPayloadsWithoutDataStayLocal(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 10))
	for name, payload := range map[string]func(uint32) string{
		"a word":            func(uint32) string { return "keepalive" },
		"four equal bytes":  func(uint32) string { return "\x01\x02\x03\x04" },
		"the longest":       func(uint32) string { return strings.Repeat("x", wsframe.Length16-1) },
		"four random bytes": func(uint32) string { return be32(random.Uint32()) },
	} {
		p := newPair(pingingClient("", "", ""))
		p.random = rand.New(rand.NewPCG(1, 11))
		first, _ := p.ping(5, payload)
		sent, crossed := p.ping(30, payload)

		c, s := &p.ends[client], &p.ends[server]
		if crossed != 0 || c.answers != 35 || !strings.HasSuffix(string(c.got), frame(server, opPong, sent[29])) {
			t.Errorf("%s: %d pings crossed and 35 got %d pongs, want 0, and one pong each with the ping's payload", name, crossed, c.answers)
		}
		isMadeUp := func(token string) bool { return !slices.Contains(first, token) }
		if s.longest > 10*time.Second+tick || slices.ContainsFunc(s.tokens, isMadeUp) {
			t.Errorf("%s: the server saw a silence of %v and the payloads %q, want at most 10 s and real ones", name, s.longest, s.tokens)
		}
	}
}

func TestPayloadsWithDataCross(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 12))
	nanoseconds := func(i uint32) uint64 { return 18e17 + uint64(i)*1e10 + random.Uint64N(20e6) }
	reading := func(around byte) byte { return around + byte(random.IntN(5)) }
	for name, payload := range map[string]func(i uint32) string{
		"a counter":               be32,
		"a little-endian counter": func(i uint32) string { return le32(0x00fffff0 + i) },
		"a counter of bytes":      func(i uint32) string { return be32(i<<22 + random.Uint32N(1<<22)) },
		"a decimal counter":       func(i uint32) string { return fmt.Sprint(990 + i) },
		"seconds":                 func(i uint32) string { return be32(uint32(nanoseconds(i) / 1e9)) },
		"milliseconds":            func(i uint32) string { return le32(uint32(nanoseconds(i) / 1e6)) },
		"microseconds":            func(i uint32) string { return be32(uint32(nanoseconds(i) / 1e3)) },
		"nanoseconds":             func(i uint32) string { return le32(uint32(nanoseconds(i))) },
		"a time as text":          func(i uint32) string { return fmt.Sprint(nanoseconds(i)) },
		"a float":                 func(uint32) string { return be32(math.Float32bits(20 + random.Float32())) },
		"a float of either sign":  func(uint32) string { return le32(math.Float32bits(float32(random.NormFloat64()))) },
		"a wave":                  func(i uint32) string { return be32(math.Float32bits(float32(100 * math.Sin(1+1.3*float64(i))))) },
		"large steps that wrap":   func(i uint32) string { return le32(i * 0x9e3779b9) },
		"four readings":           func(i uint32) string { return string([]byte{reading(20), reading(90), reading(200), byte(i)}) },
		"words":                   func(i uint32) string { return []string{"idle", "BUSY", "stop"}[i%3] },
		"two values":              func(i uint32) string { return be32(0x90a0b0c0 + i%2*0x30303030) },
		"eight random bytes":      func(uint32) string { return be32(random.Uint32()) + be32(random.Uint32()) },
	} {
		p := newPair(pingingClient("", "", ""))
		sent, _ := p.ping(40, payload)
		if got := p.ends[server].tokens; !slices.Equal(got, sent) {
			t.Errorf("%s: the server got the payloads %q, want %q", name, got, sent)
		}
		for side, e := range p.ends {
			if e.reasons[Payload] < 35 {
				t.Errorf("%s: gateway %d counted the reasons %v, want at least 35 for the payload", name, side, e.reasons)
			}
		}
	}
}

// The server must get every payload from the change on, and the old one no more.
func TestPayloadThatBeginsToChangeCrosses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 13))
	constant := func(uint32) string { return "12:00" }
	for name, c := range map[string]struct {
		before, after func(uint32) string
		unnoticed     int // unnoticed counts the later pings that look like the earlier ones.
	}{
		"a slow clock":                 {constant, func(i uint32) string { return fmt.Sprint("12:0", 1+i/6) }, 0},
		"a counter after random bytes": {func(uint32) string { return be32(random.Uint32()) }, be32, 1},
	} {
		p := newPair(pingingClient("", "", ""))
		p.ping(20, c.before)
		sent, _ := p.ping(20, c.after)
		want := sent[c.unnoticed:]
		if got := p.ends[server].tokens; !slices.Equal(got[len(got)-len(want):], want) {
			t.Errorf("%s: the server got the payloads %q, want %q last", name, got, want)
		}
	}

	p := newPair(pingingClient("", "", ""))
	p.ping(5, constant)
	p.ping(2, func(uint32) string { return "" })
	if got := p.ends[server].tokens; got[len(got)-1] != "" {
		t.Errorf("after the payload has become empty, the server got %q, want an empty one last", got)
	}
}

// Each ping that crosses by chance costs about as much as twenty local ones.
func TestRandomPayloadsAreRarelyMistaken(t *testing.T) {
	const hosts, pings, learning = 1000, 100, 5
	random := rand.New(rand.NewPCG(1, 14))
	mistakes := 0
	for range hosts {
		var w payloadWatch
		for i := range learning + pings {
			w.follow(be32(random.Uint32()))
			if i >= learning && w.meaning != meaningless {
				mistakes++
			}
		}
	}
	if mistakes > hosts*pings/400 {
		t.Errorf("%d of %d random payloads did not count as such, want at most one in 400", mistakes, hosts*pings)
	}
}

// A gateway that has made no offer would repeat the pings with another payload, or the pongs not at all.
func TestBeatsCrossWithoutAnOffer(t *testing.T) {
	for _, beat := range []string{frame(client, opPing, "keepalive"), frame(client, opPong, "")} {
		p := newPair(pingingClient("", "", ""))
		p.beat[client] = beat
		p.ends[server].lacksFlag = true
		before := p.ends[client].crossed
		p.idle(10)
		if got, hint := p.ends[client].crossed-before, p.ends[client].Hint(); got != 10*len(beat) || hint != 0 {
			t.Errorf("%q: %d bytes crossed with the hint %#x, want all %d and no hint", beat, got, hint, 10*len(beat))
		}
	}
}
