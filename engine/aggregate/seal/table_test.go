package seal_test

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
)

// A link holds the clients' gateway, the servers' gateway, and the messages in flight from each.
type link struct {
	t        tester
	ends     [2]*sealtest.Gateway
	logs     [2]*sealtest.Log
	cfg      [2]seal.Config
	limit    [2]int
	inFlight [2][]sealtest.Message
	count    int // segments delivered
	open     int // delivered segments that were decrypted
}

// A tester is a testing.T or a rapid.T.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
}

// newLink returns a link whose two tables hold the given numbers of connections.
func newLink(t tester, clients, servers int) *link {
	l := &link{t: t, limit: [2]int{clients, servers}}
	for i := range l.ends {
		l.logs[i] = new(sealtest.Log)
		l.cfg[i] = seal.Config{Served: sealtest.Served, Secrets: l.logs[i]}
		l.ends[i] = sealtest.NewGateway(l.cfg[i], l.limit[i])
	}
	return l
}

// send passes a segment of a client's connection to the gateway on its side.
func (l *link) send(client uint16, s sealtest.Segment) {
	l.t.Helper()
	m := l.ends[s.Side].Send(sealtest.Key(client, s.Side), s)
	l.check(m)
	l.inFlight[s.Side] = append(l.inFlight[s.Side], m)
}

// drop makes a gateway evict a flow.
func (l *link) drop(client uint16, side int) {
	l.inFlight[side] = append(l.inFlight[side], l.ends[side].Drop(sealtest.Key(client, side)))
}

// arrive delivers the oldest message from one side, and checks the rebuilt payload.
func (l *link) arrive(side int) {
	l.t.Helper()
	if len(l.inFlight[side]) == 0 {
		return
	}
	m := l.inFlight[side][0]
	l.inFlight[side] = l.inFlight[side][1:]
	got, err := l.ends[1-side].Receive(m)
	if err != nil {
		l.t.Fatalf("segment %d, of side %d, opened %v, of %d bytes: %v", l.count, side, m.Opened, len(m.Want), err)
	}
	if !bytes.Equal(got, m.Want) {
		at := 0
		for at < min(len(got), len(m.Want)) && got[at] == m.Want[at] {
			at++
		}
		l.t.Fatalf("segment %d, of side %d: %d bytes, want %d, other ones at %d, begins %x", l.count, side, len(got), len(m.Want), at, m.Payload[:min(20, len(m.Payload))])
	}
	l.count++
	if m.Opened {
		l.open++
	}
}

// settle delivers all messages.
func (l *link) settle() {
	l.t.Helper()
	for side := range l.inFlight {
		for len(l.inFlight[side]) > 0 {
			l.arrive(side)
		}
	}
}

// begin starts a new epoch. Messages in flight are lost, and so are the tables of the gateways listed in killed.
func (l *link) begin(killed ...int) {
	for _, i := range killed {
		l.cfg[i] = seal.Config{Served: sealtest.Served, Secrets: l.logs[i]}
		l.ends[i] = sealtest.NewGateway(l.cfg[i], l.limit[i])
	}
	for i := range l.ends {
		l.inFlight[i] = nil
		l.ends[i].Begin()
	}
}

// check verifies a message's pieces. They must cover a decrypted payload without gaps. If an undecrypted payload
// has pieces, they must all be Plain and add up to its length.
func (l *link) check(m sealtest.Message) {
	l.t.Helper()
	at := 0
	for _, p := range m.Pieces {
		if m.Opened && (p.From != at || p.At < p.From || p.To < p.At || p.To > len(m.Payload)) {
			l.t.Fatalf("piece %+v behind %d, of %d bytes", p, at, len(m.Payload))
		}
		at = p.To
	}
	if len(m.Pieces) > 0 && !m.Opened {
		n := 0
		for _, p := range m.Pieces {
			n += p.To - p.At
			if !p.Plain {
				l.t.Fatalf("%+v of what is not opened", p)
			}
		}
		if n != len(m.Payload) {
			l.t.Fatalf("pieces have %d of %d bytes", n, len(m.Payload))
		}
		return
	}
	if m.Opened && at != len(m.Payload) {
		l.t.Fatalf("pieces end at %d of %d bytes", at, len(m.Payload))
	}
	if len(m.Secrets) > 512 { // This is the codec's limit.
		l.t.Fatalf("%d bytes of secrets", len(m.Secrets))
	}
}

// checkFully checks at least 100 cases, also with -short. It is for tests that add up their cases.
func checkFully(t *testing.T, property func(*rapid.T)) {
	for cases := 0; cases < 100; {
		rapid.Check(t, func(t *rapid.T) {
			cases++
			property(t)
		})
	}
}

// chooser returns a generator with a seed drawn by rapid. Direct draws would mostly be small, and a connection
// needs hundreds.
func chooser(t *rapid.T) sealtest.Choose {
	r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	return r.IntN
}

func drawSuite(t *rapid.T) seal.Suite { return rapid.SampledFrom(seal.Suites()).Draw(t, "suite") }

// TestOpenedSealsToTheSame checks that every payload is rebuilt exactly. It varies the suite, which gateways have
// the secrets, whether those are late or wrong, the network faults, and the reuse of ports.
func TestOpenedSealsToTheSame(t *testing.T) {
	opened := 0
	checkFully(t, func(t *rapid.T) {
		choose := chooser(t)
		l := newLink(t, 8, 8)
		for n := range 1 + choose(3) {
			c := sealtest.New(drawSuite(t), byte(n), choose)
			c.Odd = choose(2) == 1
			logSecrets(c, choose, l)
			c.Handshake()
			c.Talk(choose(20))
			all := c.Disturb(c.Segments(choose(4) < 3, choose(2) == 1), choose(12))
			for _, s := range all {
				l.send(0, s)
				for choose(3) > 0 && len(l.inFlight[0])+len(l.inFlight[1]) > 0 {
					l.arrive(choose(2))
				}
			}
		}
		l.settle()
		opened += l.open
	})
	t.Logf("%d segments were opened", opened)
	if opened < 100 {
		t.Errorf("%d segments were opened in all", opened)
	}
}

// logSecrets randomly gives each gateway's key log the correct secrets, late ones, wrong ones or none.
func logSecrets(c *sealtest.Conn, choose sealtest.Choose, l *link) {
	for i := range l.logs {
		switch choose(6) {
		case 0, 3:
			l.logs[i].Add(c.Random, c.Secrets, 0)
		case 1:
			l.logs[i].Add(c.Random, c.Secrets, l.logs[i].Asked+choose(40))
		case 2:
			l.logs[i].Add(c.Random, c.Spoil(), 0)
		}
	}
}

// TestAllRecordsAreOpened checks that every encrypted record is decrypted if nothing is lost and the secrets are
// known from the start. The exceptions are TLS 1.2 records whose explicit nonce spans two segments (one in 200 of
// a bulk transfer), handshakes that are too short to be worth it, and records that precede verification of the
// keys.
func TestAllRecordsAreOpened(t *testing.T) {
	// With this seed, traffic records were tried under the handshake's keys and never found again.
	allRecordsOpened(t, rand.New(rand.NewPCG(0x13fca, 0)).IntN, seal.AES256GCM13)
	rapid.Check(t, func(t *rapid.T) { allRecordsOpened(t, chooser(t), drawSuite(t)) })
}

func allRecordsOpened(t tester, choose sealtest.Choose, suite seal.Suite) {
	l := newLink(t, 8, 8)
	c := sealtest.New(suite, 0, choose)
	ignorant := choose(3) // the gateway without a key log, or 2 if both have one
	for i := range l.logs {
		if i != ignorant {
			l.logs[i].Add(c.Random, c.Secrets, 0)
		}
	}
	c.Handshake()
	// In TLS 1.2 each side's Finished verifies the keys, and is missed if it spans segments.
	missed := 2
	if ignorant == sealtest.Client {
		missed++ // The client's key arrives after its Finished, so its next record may be missed.
	}
	if c.Suite.TLS13() {
		missed = c.Sealed + 2 // Allow for the handshake, and each side's first data record if it spans segments.
	}
	c.Talk(20)
	if c.Early || ignorant == sealtest.Server {
		// The servers' gateway gets the keys in mid-connection, and can only start at a record that lies within
		// one segment.
		missed = c.Sealed
	}
	all := c.Segments(true, true)
	for _, s := range all {
		l.send(0, s)
		l.settle()
	}
	a, b := &l.ends[0].Stats, &l.ends[1].Stats
	if got, want := int(a.Records+b.Records), c.Sealed-nonceCuts(c, all); got > want || got < want-missed {
		t.Fatalf("%d records opened of %d, of which %d may be missed", got, want, missed)
	}
}

// nonceCuts counts the records whose explicit nonce spans two segments.
func nonceCuts(c *sealtest.Conn, all []sealtest.Segment) (n int) {
	if c.Suite.TLS13() || strings.Contains(c.Suite.String(), "CHACHA20") {
		return 0
	}
	for side := range 2 {
		var stream []byte
		ends := map[int]bool{}
		for _, s := range all {
			if s.Side == side {
				stream = append(stream, s.Payload...)
				ends[len(stream)] = true
			}
		}
		protected := false
		for at := max(0, bytes.IndexByte(stream, 22)); at < len(stream); {
			cut := false
			for i := seal.HeadLen; protected && i < seal.HeadLen+8; i++ {
				cut = cut || ends[at+i]
			}
			if cut {
				n++
			}
			protected = protected || stream[at] == 20
			at += seal.HeadLen + int(stream[at+3])<<8 + int(stream[at+4])
		}
	}
	return n
}
