package clientcert

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// These are the limits for one site. A chain above maxChain is refused. At each other limit, the least recently used
// entry is evicted.
const (
	// maxChain limits the size of one chain, and maxBytes limits the total size of all chains.
	maxChain = 16 << 10
	maxBytes = 4 << 20
	// A chain counts as at least minCost bytes, which limits the number of chains.
	minCost    = 1 << 10
	maxClients = 4096
	maxAwaited = 64
)

const (
	// settleTime is how long the hub keeps terminating a client's connections after it has first seen that client,
	// or a new certificate from it. Devices behind one NAT share an address, and tend to connect together.
	settleTime = 10 * time.Second
	// The hub also terminates a client's connections for minAwait after the site has reported a certificate without
	// a proof. The time is short, because the certificate may belong to a command that somebody has run once.
	// After a further report, the time is awaitFactor times the interval between the two reports, up to maxAwait,
	// because a meter may connect only once a day.
	minAwait, maxAwait = time.Minute, 25 * time.Hour
	awaitFactor        = 3
)

// errLongChain means that a chain is too long to be kept.
var errLongChain = errors.New("its chain is longer than 16 kB")

// A Client stands for the devices at one address that connect to one server.
type Client struct {
	Server  string     `json:"server"`
	Address netip.Addr `json:"address"`
}

// SiteProofs holds the proofs of one site. It is safe for concurrent use.
type SiteProofs struct {
	store *ProofStore
	name  string

	mu sync.Mutex // mu guards the fields below.
	// The maps are nil until the file has been read.
	chains  map[ID]*proof
	clients map[Client]*knownClient
	awaited map[ID]*claim
	bytes   int
	// uses is a counter that increases with each use of an entry, and so orders the entries for eviction.
	uses       uint64
	hasChanges bool
	hasEnded   bool
}

// A usage says when an entry was last used, as a value of SiteProofs.uses.
type usage struct{ lastUse uint64 }

func (u *usage) order() uint64 { return u.lastUse }

// A proof is a chain whose key has been proved. Its certificates are owned and immutable.
type proof struct {
	usage
	chain [][]byte
}

// A knownClient is a client that has completed a handshake with the hub.
type knownClient struct {
	usage
	settlesAt time.Time
}

// A claim is a site's report of a chain that has no proof.
type claim struct {
	usage
	client    Client
	at, until time.Time
}

// lock locks mu. The first call also loads the site's proofs from its file.
func (s *SiteProofs) lock() {
	s.mu.Lock()
	if s.chains != nil {
		return
	}
	s.reset()
	r := s.store.load(s.name)
	for _, chain := range r.Chains {
		_, _ = s.add(chain) // A chain that is too long is proved again.
	}
	for _, c := range r.Clients {
		s.findOrAdd(c)
	}
	s.hasChanges = false
}

// reset forgets everything. The caller holds mu.
func (s *SiteProofs) reset() {
	s.chains = map[ID]*proof{}
	s.clients = map[Client]*knownClient{}
	s.awaited = map[ID]*claim{}
	s.bytes = 0
	s.hasChanges = false
}

// end makes the site forget its proofs, and accept no further ones.
func (s *SiteProofs) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reset()
	s.hasEnded = true
}

// use returns the usage of an entry that is used now. The caller holds mu.
func (s *SiteProofs) use() usage {
	s.uses++
	return usage{lastUse: s.uses}
}

// Find returns a proved chain, which must not be modified, or nil.
func (s *SiteProofs) Find(id ID) [][]byte {
	s.lock()
	defer s.mu.Unlock()
	p := s.chains[id]
	if p == nil {
		return nil
	}
	p.usage = s.use()
	return p.chain
}

// Prove records that a client has completed a full handshake with the hub, with a chain that is empty if the client has
// presented none. The chain is borrowed for the call.
func (s *SiteProofs) Prove(c Client, chain [][]byte) error {
	s.lock()
	defer s.mu.Unlock()
	if s.hasEnded {
		return nil
	}
	delete(s.awaited, IDOf(chain))
	isNew, err := s.add(chain)
	if err == nil && (isNew || s.clients[c] == nil) {
		s.findOrAdd(c).settlesAt = time.Now().Add(settleTime)
	}
	return err
}

// add keeps a chain, and reports whether it is new. The caller holds mu.
func (s *SiteProofs) add(chain [][]byte) (isNew bool, err error) {
	id := IDOf(chain)
	cost := costOf(chain)
	switch {
	case len(chain) == 0, s.chains[id] != nil:
		return false, nil
	case cost > maxChain:
		return false, errLongChain
	}
	for s.bytes+cost > maxBytes {
		oldest := oldestIn(s.chains)
		s.bytes -= costOf(s.chains[oldest].chain)
		delete(s.chains, oldest)
	}
	p := &proof{usage: s.use()}
	for _, der := range chain {
		p.chain = append(p.chain, slices.Clone(der))
	}
	s.chains[id] = p
	s.bytes += cost
	s.hasChanges = true
	return true, nil
}

func costOf(chain [][]byte) (bytes int) {
	for _, der := range chain {
		bytes += len(der)
	}
	return max(bytes, minCost)
}

// findOrAdd returns the entry of a client, which it adds if necessary. The caller holds mu.
func (s *SiteProofs) findOrAdd(c Client) *knownClient {
	if s.clients[c] == nil {
		if len(s.clients) == maxClients {
			delete(s.clients, oldestIn(s.clients))
		}
		s.clients[c] = &knownClient{usage: s.use()}
		s.hasChanges = true
	}
	return s.clients[c]
}

// Await records that the site has reported a chain that has no proof, such as a renewed one. The hub then terminates
// the client's next connections, so that the device can prove its key.
func (s *SiteProofs) Await(c Client, id ID) {
	s.lock()
	defer s.mu.Unlock()
	if s.clients[c] != nil {
		delete(s.clients, c)
		s.hasChanges = true
	}
	if s.awaited[id] == nil && len(s.awaited) == maxAwaited {
		delete(s.awaited, oldestIn(s.awaited))
	}
	now := time.Now()
	wait := minAwait
	if last := s.awaited[id]; last != nil {
		wait = min(max(awaitFactor*now.Sub(last.at), minAwait), maxAwait)
	}
	s.awaited[id] = &claim{usage: s.use(), client: c, at: now, until: now.Add(wait)}
}

// DismissAll ends the effect of Await for all chains.
func (s *SiteProofs) DismissAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.awaited)
}

// Dismiss ends the effect of Await for a chain that the hub has seen, and will not copy.
func (s *SiteProofs) Dismiss(id ID) {
	s.lock()
	defer s.mu.Unlock()
	delete(s.awaited, id)
}

// Expects reports whether a client's next certificate is likely to have a proof, so that the site may terminate the
// client's TLS.
func (s *SiteProofs) Expects(c Client) bool {
	s.lock()
	defer s.mu.Unlock()
	known := s.clients[c]
	now := time.Now()
	if known == nil || now.Before(known.settlesAt) {
		return false
	}
	known.usage = s.use()
	for _, awaited := range s.awaited {
		if awaited.client == c && now.Before(awaited.until) {
			return false
		}
	}
	return true
}

// takeChanges returns the site's record, or nil if its file is up to date.
func (s *SiteProofs) takeChanges() *record {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasChanges {
		return nil
	}
	s.hasChanges = false
	r := &record{Clients: byUse(s.clients)}
	for _, id := range byUse(s.chains) {
		r.Chains = append(r.Chains, s.chains[id].chain)
	}
	return r
}

// keepChanges marks the file as out of date again, after the result of takeChanges could not be written.
func (s *SiteProofs) keepChanges() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasChanges = true
}

// An entry is a value in one of a site's tables. order returns when it was last used.
type entry interface{ order() uint64 }

// byUse returns the keys of a table, beginning with the one that was used longest ago.
func byUse[K comparable, V entry](table map[K]V) []K {
	return slices.SortedFunc(maps.Keys(table), comparing(table))
}

// oldestIn returns the key of the least recently used entry. The table must not be empty.
func oldestIn[K comparable, V entry](table map[K]V) K {
	return slices.MinFunc(slices.Collect(maps.Keys(table)), comparing(table))
}

func comparing[K comparable, V entry](table map[K]V) func(a, b K) int {
	return func(a, b K) int { return cmp.Compare(table[a].order(), table[b].order()) }
}
