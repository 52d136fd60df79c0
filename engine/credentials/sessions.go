package credentials

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"sync"

	"sheaf/internal/base/fairshare"
)

const (
	// ticketLen is the length of a ticket in bytes. 128 random bits cannot be
	// guessed.
	ticketLen = 16
	// maxSessions limits the number of cached sessions. It allows one for each
	// connection of a full gateway.
	maxSessions = 1 << 14
	// maxSessionBytes limits the size of the cache. A session with a client
	// certificate and a CA certificate takes about 2 kB.
	maxSessionBytes = maxSessions * 2048
)

type ticket [ticketLen]byte

// sessions caches TLS sessions by ticket. A full cache evicts from the owner
// that holds most.
type sessions struct {
	mu    sync.Mutex
	known map[ticket][]byte
	order fairshare.List[ticket]
	bytes int // bytes is the total size of the sessions in known.
}

// add keeps a session and returns its ticket.
func (s *sessions) add(owner string, state *tls.SessionState) ([]byte, error) {
	b, err := state.Bytes()
	if err != nil {
		return nil, err
	}
	var id ticket
	_, _ = rand.Read(id[:]) // Read never fails.
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = make(map[ticket][]byte)
	}
	s.known[id] = b
	s.order.Add(owner, id, max(len(b), maxSessionBytes/maxSessions)) // The weight covers both limits.
	s.bytes += len(b)
	for len(s.known) > maxSessions || s.bytes > maxSessionBytes {
		victim := s.order.Remove(s.order.Victim())
		oldest := s.known[victim]
		delete(s.known, victim)
		s.bytes -= len(oldest)
		clear(oldest) // The session contains a secret.
	}
	return id[:], nil
}

// get returns the session for a ticket. It returns nil without an error if the
// ticket is unknown or was evicted, so that the client falls back to a full
// handshake.
func (s *sessions) get(id []byte) (*tls.SessionState, error) {
	if len(id) != ticketLen {
		return nil, nil
	}
	s.mu.Lock()
	// The parsed session refers to its input, and eviction zeroes the cached
	// bytes.
	b := bytes.Clone(s.known[ticket(id)])
	s.mu.Unlock()
	if b == nil {
		return nil, nil
	}
	return tls.ParseSessionState(b)
}
