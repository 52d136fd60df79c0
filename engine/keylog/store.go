package keylog

import (
	"fmt"
	"io"
	"sync"

	"golang.org/x/time/rate"

	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/fairshare"
	"sheaf/parsers"
)

// DefaultConnections is the default capacity of a Store. An entry takes about
// 450 bytes, so a full Store takes 30 MB. It is six times the number of
// connections of the largest broker that sheaf was measured with.
const DefaultConnections = 1 << 16

// These constants limit the file reads that failed lookups trigger. A read that
// finds nothing takes two system calls and at most 10 us, so connections whose
// secrets are never logged cost at most 4 % of a core. A handshake causes three
// lookups, so the limit allows 1,000 connections per second and bursts of 20.
const (
	readsPerSecond = 4000
	readBurst      = 64
)

// A Store holds the secrets of TLS connections. It is safe for concurrent use.
type Store struct {
	// Owner, if it is set before the first call of Bind, names the party that a flow belongs to. A
	// full Store evicts from the party that holds most. All unbound entries count as one party.
	Owner func(parsers.FlowKey) string

	mu    sync.Mutex
	limit int
	known map[[seal.RandomLen]byte]*fairshare.Entry[*connection] // known indexes the entries of order.
	order fairshare.List[*connection]
	stats Stats

	firstBadLine string

	readLimiter *rate.Limiter
	followers   []*Follower // followers is copied on write.
}

// Stats holds the counters of a Store since its creation.
type Stats struct {
	Lines       uint64 // Lines counts the lines that held a secret.
	Bad         uint64 // Bad counts the malformed lines.
	Connections uint64 // Connections counts the connections that were added.
	Asked       uint64 // Asked counts those that were looked up at least once.
	Evicted     uint64 // Evicted counts those that were evicted from a full Store.
	Kept        uint64 // Kept is the current number of connections.
}

// NewStore returns a Store with the given capacity, or [DefaultConnections] for
// 0. A full Store evicts old entries first. A connection that uses the tunnel
// has its secrets copied during the handshake, so an old entry is unlikely to
// be needed.
func NewStore(connections int) *Store {
	if connections <= 0 {
		connections = DefaultConnections
	}
	return &Store{
		limit: connections, known: make(map[[seal.RandomLen]byte]*fairshare.Entry[*connection]),
		readLimiter: rate.NewLimiter(readsPerSecond, readBurst),
	}
}

// Add parses complete key log lines, in any order. The last line needs no
// terminator. Malformed lines are counted and skipped. The text is borrowed for
// the call.
func (s *Store) Add(text []byte) { s.AddFile("key log", text) }

// AddFile is like [Store.Add], with a name for [Store.FirstBadLine].
func (s *Store) AddFile(name string, text []byte) { s.addText(text, source{name: name}) }

// A source is where lines come from.
type source struct {
	name    string
	lines   *lines
	ordered bool // Lines arrive in the order in which the TLS library wrote them.
}

func (s *Store) addText(text []byte, from source) {
	from.lines = new(lines)
	take := func(b []byte, ok bool) { s.addLine(b, ok, from) }
	from.lines.add(text, take)
	from.lines.end(take)
}

// FirstBadLine returns the file, the number and the fault of the first line that could not be
// read, or "". It contains none of the line's text.
func (s *Store) FirstBadLine() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firstBadLine
}

// Writer returns a writer for [crypto/tls.Config.KeyLogWriter]. Each Write must
// contain complete lines. The writer is safe for concurrent use and never
// fails.
func (s *Store) Writer() io.Writer { return writer{s} }

type writer struct{ store *Store }

func (w writer) Write(p []byte) (int, error) {
	w.store.addText(p, source{name: "TLS server", ordered: true})
	return len(p), nil
}

// addLine adds a line. ok is false if it was too long.
func (s *Store) addLine(b []byte, ok bool, from source) {
	var e entry
	defer clear(e.secret.bytes[:])
	err := errTooLong
	if ok {
		err = parseLine(b, &e)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		s.stats.Bad++
		if s.firstBadLine == "" {
			s.firstBadLine = fmt.Sprintf("%s: %s: %v", from.name, from.lines.position(), err)
		}
	case e.secret.n > 0:
		s.stats.Lines++
		s.connection(&e.random).add(&e, from.ordered)
	}
}

// connection returns the entry for a client random, and creates it if
// necessary.
func (s *Store) connection(random *[seal.RandomLen]byte) *connection {
	if at := s.known[*random]; at != nil {
		return at.Value
	}
	if len(s.known) >= s.limit {
		s.drop(s.order.Victim())
		s.stats.Evicted++
	}
	c := &connection{random: *random}
	s.known[*random] = s.order.Add("", c, 1)
	s.stats.Connections++
	return c
}

// drop forgets a connection, and clears its secrets.
func (s *Store) drop(at *fairshare.Entry[*connection]) {
	c := s.order.Remove(at)
	delete(s.known, c.random)
	clear(c.secrets[:])
}

// Secrets returns copies of a connection's known secrets (seal.Source). If any
// are missing, it first reads the followed files, subject to a rate limit.
func (s *Store) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	s.mu.Lock()
	c := s.lookup(random)
	files := s.followers
	if (c == nil || !c.complete()) && len(files) > 0 && s.readLimiter.Allow() {
		s.mu.Unlock()
		for _, f := range files {
			f.Look()
		}
		s.mu.Lock()
		c = s.lookup(random)
	}
	defer s.mu.Unlock()
	if c == nil {
		return seal.Secrets{}
	}
	return seal.Secrets{
		Master:          c.secrets[master].copy(),
		ClientHandshake: c.secrets[clientHandshake].copy(),
		ServerHandshake: c.secrets[serverHandshake].copy(),
		ClientTraffic:   c.secrets[clientTraffic].copy(),
		ServerTraffic:   c.secrets[serverTraffic].copy(),
	}
}

// lookup returns the entry for a client random, or nil. It counts the first
// lookup of each entry.
func (s *Store) lookup(random *[seal.RandomLen]byte) *connection {
	at := s.known[*random]
	if at == nil {
		return nil
	}
	c := at.Value
	if !c.asked {
		c.asked = true
		s.stats.Asked++
	}
	return c
}

// Bind reserves a connection's secrets for the first flow that claims them (seal.Binder).
func (s *Store) Bind(random *[seal.RandomLen]byte, flow parsers.FlowKey) bool {
	var owner string
	if s.Owner != nil {
		owner = s.Owner(flow)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.known[*random]
	if at == nil {
		return false
	}
	if !at.Value.bound && owner != "" {
		s.known[*random] = s.order.Add(owner, s.order.Remove(at), 1)
	}
	return at.Value.bind(flow)
}

// Forget erases the secrets of a connection that has ended. If more lines with its random
// may follow, an empty entry stays behind so that they cannot join a later handshake.
func (s *Store) Forget(random *[seal.RandomLen]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.known[*random]
	if at == nil {
		return
	}
	c := at.Value
	if c.complete() && !c.frozen {
		s.drop(at)
		return
	}
	clear(c.secrets[:])
	c.frozen = true
}

// Stats returns the counts.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.stats
	n.Kept = uint64(len(s.known))
	return n
}

// Close ends the Followers, and clears all secrets.
func (s *Store) Close() error {
	s.mu.Lock()
	files := s.followers
	s.followers = nil
	s.mu.Unlock()
	for _, f := range files {
		f.close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.known) > 0 {
		s.drop(s.order.Victim())
	}
	return nil
}

// Follow reads a key log's existing lines, and then new ones until Close. A
// missing or unusable file is not an error, because it may be created or fixed
// later.
func (s *Store) Follow(c FileConfig) *Follower {
	f := newFollower(s, c)
	s.mu.Lock()
	s.followers = append(s.followers[:len(s.followers):len(s.followers)], f)
	s.mu.Unlock()
	return f
}

var (
	_ seal.Source    = (*Store)(nil)
	_ seal.Binder    = (*Store)(nil)
	_ seal.Forgetter = (*Store)(nil)
)
