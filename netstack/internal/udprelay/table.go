// Package udprelay relays UDP between clients in the tunnel and sockets of the host, as a NAT does (RFC 4787).
//
// Each pair of client and server has a session with its own socket. UDP does not show when an exchange has finished,
// so a session lasts until it has been idle for long, or is evicted. The sessions never hold more memory than is
// still free, and so give all of it back as TCP connections fill the budget.
//
// # Limitations
//
//   - There are at most 8,192 sessions of 32 KiB each. They get at most a quarter of the open files, and half of the
//     connections' memory that TCP leaves, so TCP can still use all of that memory.
//   - At a limit, the longest-idle session ends. A peer with fewer sessions than the average loses none. "sheaf status
//     --json" and the metric connections_total count such sessions as evicted.
//   - Fragments may arrive in any order. Routers may fragment IPv4 replies of over 552 bytes. For IPv6 the gateway
//     learns a smaller MTU, which costs one reply every 10 minutes.
//
// The relay differs from RFC 4787 in these ways:
//
//   - An evicted session may have been idle for less than the 2 minutes that the RFC requires.
//   - Each server sees another source port for the same client, and only that server's address and port can answer.
//     Hole punching and TFTP therefore do not work.
//   - The DF bit and ICMP errors do not pass between client and server. A long datagram is fragmented even if its
//     sender has set DF, and a closed port looks like a silent one.
package udprelay

import (
	"container/list"
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// answerTime is how long a session may wait for its first answer without being evicted by the same owner. Otherwise
// a burst would evict every session before its answer, and start sessions faster than they can end.
const answerTime = time.Second

// A Flow identifies a session.
type Flow struct{ Client, Server netip.AddrPort }

// Config describes a [Table]. All fields must be set.
type Config struct {
	Sessions int           // Sessions limits the number of sessions.
	Idle     time.Duration // A session ends after this time without a datagram in either direction.
	Memory   *budget.Budget
	Counters *relay.Counters

	// Owner names the party that a client belongs to. A party with fewer sessions than the average loses none.
	Owner func(client netip.Addr) string
	// Dial returns a socket that is connected to the server, and the bytes to put before each datagram to it.
	Dial func(context.Context, Flow) (_ net.Conn, header []byte, _ error)
	// Reply sends a datagram to the client, and may block until the context ends. It borrows the payload.
	Reply func(_ context.Context, _ Flow, payload []byte)
}

// A Table holds the sessions. It is safe for concurrent use.
type Table struct {
	cfg     Config
	running sync.WaitGroup

	mu       sync.Mutex
	sessions map[Flow]*session
	byOwner  map[string]*list.List // Each list begins with the owner's longest-idle session.
	uses     uint64                // uses numbers the datagrams, which orders the sessions of different owners.
	reserved int64                 // reserved is the memory that the sessions have been admitted with.
	queued   int64                 // queued is the memory that is charged for waiting datagrams.
	isClosed bool
}

// NewTable returns an empty table.
func NewTable(cfg Config) *Table {
	return &Table{cfg: cfg, sessions: make(map[Flow]*session), byOwner: make(map[string]*list.List)}
}

// Send queues a client's datagram for its server, or drops it if there is no room.
// It owns the payload, and never waits.
func (t *Table) Send(f Flow, payload []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[f]
	if s == nil {
		s = t.open(f)
	}
	if s == nil {
		t.cfg.Counters.Refused.Add(1)
		return
	}
	t.touch(s)
	s.enqueue(payload)
}

// open starts a session, or returns nil if there is no room. The caller holds mu.
func (t *Table) open(f Flow) *session {
	owner := t.cfg.Owner(f.Client.Addr())
	if t.isClosed || !t.evictFor(owner) || !t.cfg.Memory.Admit(budget.SessionCost) {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &session{
		table:    t,
		flow:     f,
		owner:    owner,
		cancel:   cancel,
		wake:     make(chan struct{}, 1),
		openedAt: time.Now(),
		reserved: budget.SessionCost,
	}
	if t.byOwner[owner] == nil {
		t.byOwner[owner] = list.New()
	}
	s.place = t.byOwner[owner].PushBack(s)
	t.sessions[f] = s
	t.reserved += s.reserved
	t.running.Go(func() { s.run(ctx) })
	return s
}

// evictFor reports whether it could make room for another session of the owner. The caller holds mu.
func (t *Table) evictFor(owner string) bool {
	for len(t.sessions) >= t.cfg.Sessions || t.reserved+budget.SessionCost > t.free()-budget.SessionCost {
		s := t.longestIdle()
		if s == nil || (s.awaitsAnswer() && t.hasFullShare(t.byOwner[owner])) {
			return false
		}
		t.evict(s)
	}
	return true
}

// MakeRoom evicts the sessions that would exceed their part of the memory once a connection has taken n bytes.
func (t *Table) MakeRoom(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.sessions) > 0 && t.reserved > t.free()-n {
		t.evict(t.longestIdle())
	}
}

func (t *Table) free() int64 { return t.cfg.Memory.Room(1) }

// hasFullShare reports whether an owner's list, which may be nil, has at least the average length. The caller holds mu.
func (t *Table) hasFullShare(own *list.List) bool {
	return own != nil && own.Len()*len(t.byOwner) >= len(t.sessions)
}

// longestIdle returns the next session to evict, or nil if there is none. The caller holds mu.
func (t *Table) longestIdle() (oldest *session) {
	for _, own := range t.byOwner {
		s := own.Front().Value.(*session)
		if t.hasFullShare(own) && (oldest == nil || s.use < oldest.use) {
			oldest = s
		}
	}
	return oldest
}

// touch notes a datagram of an open session. The caller holds mu.
func (t *Table) touch(s *session) {
	t.uses++
	s.use = t.uses
	s.usedAt = time.Now()
	t.byOwner[s.owner].MoveToBack(s.place)
}

func (t *Table) evict(s *session) {
	t.cfg.Counters.Evicted.Add(1)
	t.remove(s)
}

// remove ends a session, unless it has already ended. The caller holds mu.
func (t *Table) remove(s *session) {
	if s.place == nil {
		return
	}
	own := t.byOwner[s.owner]
	own.Remove(s.place)
	if own.Len() == 0 {
		delete(t.byOwner, s.owner)
	}
	s.place = nil
	delete(t.sessions, s.flow)
	t.reserved -= s.reserved
	t.cfg.Memory.Release(s.reserved)
	s.charge(-s.queued)
	s.queue = nil
	s.cancel()
}

// Close ends all sessions, and waits until their sockets are closed.
func (t *Table) Close() {
	t.mu.Lock()
	t.isClosed = true
	for _, s := range t.sessions {
		t.remove(s)
	}
	t.mu.Unlock()
	t.running.Wait()
}
