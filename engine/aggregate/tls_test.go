package aggregate

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/parsers/builtin"
)

// A tlsLane is a lane that decrypts the TLS connections to codectest's broker, together with those connections.
type tlsLane struct {
	*pair
	cfg    Config
	limit  int // connections in a table
	logs   [2]*sealtest.Log
	tables [2]*seal.Table
	time   time.Duration
	ids    [2]uint16
	opened uint64   // records, in epochs that have ended
	frames [][]byte // all of them, if keep is set
	keep   bool
}

func newTLSLane(t tester, cfg Config, limit int) *tlsLane {
	t.Helper()
	l := &tlsLane{pair: &pair{t: t}, cfg: cfg, limit: limit}
	l.cfg.Registry = builtin.Registry()
	for i := range l.logs {
		l.logs[i] = new(sealtest.Log)
		l.tables[i] = l.table(i)
	}
	l.begin()
	return l
}

func (l *tlsLane) table(i int) *seal.Table {
	return seal.NewTable(seal.Config{Served: sealtest.Served, Secrets: l.logs[i]}, l.limit)
}

// begin starts a new epoch. Frames in transit are lost, and so are the TLS tables of the killed gateways.
func (l *tlsLane) begin(killed ...int) {
	l.t.Helper()
	l.opened = l.records()
	for _, i := range killed {
		l.tables[i] = l.table(i)
	}
	*l.pair = pair{t: l.t, late: true, long: true}
	for i := range l.ends {
		cfg := l.cfg
		cfg.TLS = l.tables[i]
		var err error
		if l.ends[i], err = NewLane(cfg); err != nil {
			l.t.Fatal(err)
		}
	}
}

// records returns the number of decrypted records.
func (l *tlsLane) records() uint64 {
	n := l.opened
	for _, end := range l.ends {
		if end != nil {
			n += end.Merger.Stats().TLS.Records
		}
	}
	return n
}

// maxSegment is the largest payload that send puts in one packet.
const maxSegment = 1<<16 - 1 - 20 - 32

// send passes a segment of a client's connection to the lane.
func (l *tlsLane) send(client int, s sealtest.Segment) {
	l.t.Helper()
	l.time += 50 * time.Microsecond
	l.ids[s.Side]++
	packet := segment{
		Client: client, Down: s.Side == sealtest.Server, ID: l.ids[s.Side], Seq: s.Seq, Flags: s.Flags, Window: 500,
		TSval: uint32(l.time / time.Millisecond), TSecr: 1, Payload: s.Payload[:min(len(s.Payload), maxSegment)],
	}
	l.due(l.time)
	l.add(s.Side, l.time, packet.Packet())
	l.due(l.time)
}

// due flushes the frames that are due.
func (l *tlsLane) due(now time.Duration) {
	l.t.Helper()
	l.pair.due(now)
	if l.keep {
		for d := range l.way {
			if n := len(l.way[d]); n > 0 {
				l.frames = append(l.frames, l.way[d][n-1].frame)
			}
		}
	}
}

// arrive delivers all frames in transit.
func (l *tlsLane) arrive() {
	l.t.Helper()
	for d := range l.way {
		for len(l.way[d]) > 0 {
			l.deliver(d)
		}
	}
}

// pass sends segments and delivers their frames at once.
func (l *tlsLane) pass(client int, all []sealtest.Segment) {
	l.t.Helper()
	for _, s := range all {
		l.send(client, s)
		l.time += 6 * time.Millisecond
		l.due(l.time)
		l.arrive()
	}
}

func chooser(t *rapid.T) sealtest.Choose {
	return rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)).IntN
}

// TestLanesOpenTLS checks that packets are rebuilt exactly when lanes decrypt TLS. It varies the kind of
// connection, packet faults, frame delays, epoch ends, gateway restarts and table sizes.
func TestLanesOpenTLS(t *testing.T) {
	opened := uint64(0)
	for cases := 0; cases < 100; { // The bound needs 100 cases, and with -short a check runs fewer.
		rapid.Check(t, func(t *rapid.T) {
			cases++
			opened += lanesOpenTLS(t, chooser(t))
		})
	}
	t.Logf("%d records were opened", opened)
	if opened < 100 {
		t.Errorf("%d records were opened in all", opened)
	}
}

// lanesOpenTLS returns the number of decrypted records.
func lanesOpenTLS(t tester, choose sealtest.Choose) uint64 {
	t.Helper()
	cfg := Config{Isolation: isolations[max(0, choose(6)-3)]}
	if choose(2) == 1 {
		cfg.Limits = small(2 + choose(7))
	}
	l := newTLSLane(t, cfg, 2+choose(7))
	streams := make([][]sealtest.Segment, 1+choose(6))
	for client := range streams {
		c := sealtest.New(seal.Suites()[choose(9)], byte(client), choose)
		c.Odd = choose(4) == 3
		for i := range l.logs {
			if choose(3) > 0 {
				l.logs[i].Add(c.Random, c.Secrets, choose(20))
			}
		}
		c.Handshake()
		c.Talk(choose(12))
		all := c.Segments(true, choose(2) == 1)
		if choose(2) == 1 {
			all = c.Disturb(all, choose(5))
		}
		streams[client] = all
	}
	for left := len(streams); left > 0; {
		client := choose(len(streams))
		switch choose(400) {
		case 399:
			l.begin([][]int{nil, {0}, {1}, {0, 1}}[choose(4)]...)
		case 350, 351, 352, 353:
			l.deliver(choose(2))
		case 354, 355, 356, 357, 358, 359:
			l.time += time.Duration(choose(30)) * time.Millisecond
			l.due(l.time)
		default:
			if choose(4) > 0 {
				l.time += 6 * time.Millisecond
				l.due(l.time)
				l.arrive()
			}
			if len(streams[client]) == 0 {
				continue
			}
			l.send(client, streams[client][0])
			streams[client] = streams[client][1:]
			if len(streams[client]) == 0 {
				left--
			}
		}
	}
	l.settle(l.time + time.Second)
	return l.records()
}

// suites returns the cipher suites that a test runs. With -short, they are one of TLS 1.3 and one of TLS 1.2.
func suites() []seal.Suite {
	all := seal.Suites()
	if testing.Short() {
		return []seal.Suite{all[0], all[len(all)-1]}
	}
	return all
}

// fanout returns a lane with n established connections of a cipher suite.
func fanout(t tester, suite seal.Suite, n int) (*tlsLane, []*sealtest.Conn) {
	t.Helper()
	l := newTLSLane(t, Config{}, 2*n)
	conns := make([]*sealtest.Conn, n)
	for i := range conns {
		c := sealtest.New(suite, byte(i), func(int) int { return 0 })
		l.logs[sealtest.Server].Add(c.Random, c.Secrets, 0)
		c.Handshake()
		l.pass(i, c.Segments(true, false))
		conns[i] = c
	}
	return l, conns
}

// say makes the server send the same text on all connections, and returns the bytes of the frames.
func (l *tlsLane) say(conns []*sealtest.Conn, text string) int {
	l.t.Helper()
	before := l.bytes[1]
	for i, c := range conns {
		c.Data(sealtest.Server, codectest.Publish("plant/7", text, 0))
		for _, s := range c.Segments(false, false) {
			l.send(i, s)
		}
	}
	l.settle(l.time)
	return l.bytes[1] - before
}

// A fan-out inside TLS is sent once, as it is without TLS.
func TestFanoutInsideTLS(t *testing.T) {
	for _, suite := range suites() {
		const n = 20
		l, conns := fanout(t, suite, n)
		bytes := 0
		for i := range 20 {
			bytes = l.say(conns, fmt.Sprintf(`{"temp":%d}`, 20+i%5))
		}
		if bytes > 60 {
			t.Errorf("%v: a message to %d costs %d bytes", suite, n, bytes)
		}
	}
}

// In a new epoch, decryption resumes with each connection's second segment, even if one gateway was restarted.
func TestNewEpochOpensAgain(t *testing.T) {
	for _, suite := range suites() {
		for name, killed := range map[string][]int{"none": nil, "clients'": {0}, "servers'": {1}} {
			const n = 8
			l, conns := fanout(t, suite, n)
			for i := range 10 {
				l.say(conns, fmt.Sprintf(`{"temp":%d}`, 20+i%5))
			}
			l.begin(killed...)
			for i, c := range conns { // something goes up, too
				c.Data(sealtest.Client, []byte("\xc0\x00"))
				l.pass(i, c.Segments(false, false))
			}
			l.say(conns, `{"temp":7}`)
			before := l.ends[1].Merger.Stats().TLS.Records
			l.say(conns, `{"temp":8}`)
			if got := l.ends[1].Merger.Stats().TLS.Records - before; got != n {
				t.Errorf("%v, killed %s: %d of %d records are opened", suite, name, got, n)
			}
		}
	}
}

// The same packets at the same times give the same frames.
func TestSameTLSSameFrames(t *testing.T) {
	run := func() [][]byte {
		l := newTLSLane(t, Config{Limits: small(4)}, 3)
		l.keep = true
		choose := rand.New(rand.NewPCG(1, 1)).IntN
		for client := range 12 {
			c := sealtest.New(seal.Suites()[client%9], byte(client), choose)
			l.logs[client%2].Add(c.Random, c.Secrets, 0)
			c.Handshake()
			c.Talk(10)
			l.pass(client%5, c.Disturb(c.Segments(true, false), 6))
			if client == 6 {
				l.begin()
			}
		}
		return l.frames
	}
	a, b := run(), run()
	if len(a) == 0 || len(a) != len(b) {
		t.Fatalf("%d frames and %d", len(a), len(b))
	}
	for i := range a {
		if !bytes.Equal(a[i], b[i]) {
			t.Fatalf("frame %d of two runs differs", i)
		}
	}
}

// A decrypted payload must fit in a packet. The test uses a 64 kB segment with empty unencrypted records between
// encrypted ones.
func TestOpenedPayloadFitsAPacket(t *testing.T) {
	l, conns := fanout(t, seal.AES128GCM13, 1)
	conns[0].Data(sealtest.Server, []byte("a"))
	s := conns[0].Segments(false, false)[0]
	s.Payload = bytes.Clone(s.Payload)
	for len(s.Payload) < maxSegment {
		s.Payload = append(s.Payload, 21, 3, 3, 0, 0) // an alert of no length
	}
	before := l.records()
	s.Payload = s.Payload[:maxSegment]
	l.send(0, s)
	l.settle(l.time + time.Second)
	if l.records() != before+1 {
		t.Error("the segment was not opened")
	}
}

// TLS keys count towards a frame's size limit, which matters with thousands of connections.
func TestSecretsCountForAFrame(t *testing.T) {
	l, conns := fanout(t, seal.AES256GCM13, 1)
	l.begin()
	conns[0].Data(sealtest.Server, []byte("down"))
	s := conns[0].Segments(false, false)[0]
	l.send(0, s)
	p := &l.ends[1].Merger.pending
	secrets := len(p.list[0].Secrets)
	const header = 20 + 32
	if most := header + packetOverhead + len(s.Payload) + secrets; secrets < 48 || p.overhead+len(p.store) < header+packetOverhead+secrets || p.overhead+len(p.store) > most {
		t.Errorf("%d bytes and %d, with %d of secrets", p.overhead, len(p.store), secrets)
	}
}
