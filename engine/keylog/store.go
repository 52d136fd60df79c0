package keylog

import (
	"fmt"
	"io"
	"sync"

	"golang.org/x/time/rate"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/internal/fairshare"
	"sheaf/parsers"
)

// DefaultConnections is how many connections a Store knows at once, where it is not told:
// about 450 bytes each, so 30 MB. It is six times the connections of the largest broker
// that sheaf was measured with.
const DefaultConnections = 1 << 16

// How often a Store looks into files because a connection is not known. A look is two
// system calls, 10 us at most, so these take 4 % of a core, however many connections
// nobody writes down. The core asks three times in a handshake: a broker that takes 1,000
// connections a second has each look that it needs, and a burst of 20 as well.
const (
	looksPerSecond = 4000
	looksAtOnce    = 64
)

// A Store keeps the secrets of connections. Its methods may be called at once.
type Store struct {
	// Owner, if it is set before the first call of Bind, names the party that a flow belongs to. A
	// full Store evicts from the party that holds most. All unbound entries count as one party.
	Owner func(parsers.FlowKey) string

	mu    sync.Mutex
	limit int
	known map[[seal.RandomLen]byte]*fairshare.Entry[*connection] // of order
	order fairshare.List[*connection]
	stats Stats

	firstBadLine string

	looks     *rate.Limiter
	followers []*Follower // replaced, never changed
}

// Stats count what a Store was fed and asked, since it was made.
type Stats struct {
	Lines       uint64 // with a secret
	Bad         uint64 // that could not be read
	Connections uint64 // that there were secrets of
	Asked       uint64 // of these, whose secrets somebody asked for
	Evicted     uint64 // of these, that gave way to others
	Kept        uint64 // connections that are known now
}

// NewStore returns a Store of so many connections at most, DefaultConnections for 0. The
// oldest give way to new ones: a connection whose packets pass is asked for when it
// begins, and whoever asked has a copy; the longer a connection was not asked for, the
// less likely it is that its packets ever pass.
func NewStore(connections int) *Store {
	if connections <= 0 {
		connections = DefaultConnections
	}
	return &Store{
		limit: connections, known: make(map[[seal.RandomLen]byte]*fairshare.Entry[*connection]),
		looks: rate.NewLimiter(looksPerSecond, looksAtOnce),
	}
}

// Add takes the text of a key log, whole lines; the last one needs no end. What is wrong
// in it is counted, and else passed over. The text is borrowed.
// The lines may be in any order.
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

// Writer returns a writer for a tls.Config's KeyLogWriter: each Write has whole lines.
// It may be called by many at once, and never fails.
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

// connection returns what is known of a connection, a new one if need be.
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

// Secrets returns what is known of a connection (seal.Source). Where that is not all that
// there can be, its Followers look into their files first, if that was not done too often
// of late.
func (s *Store) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	s.mu.Lock()
	c := s.ask(random)
	files := s.followers
	if (c == nil || !c.complete()) && len(files) > 0 && s.looks.Allow() {
		s.mu.Unlock()
		for _, f := range files {
			f.Look()
		}
		s.mu.Lock()
		c = s.ask(random)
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

// ask returns a connection that is asked for, nil if it is not known.
func (s *Store) ask(random *[seal.RandomLen]byte) *connection {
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

// Follow has the Store read a key log as it grows, from what is in it now, until Close.
// That the file is not there, or may not be used, is no error: it may come, or be mended.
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
