package tunnel

import (
	"crypto/rand"
	"errors"
	"sync"

	"github.com/quic-go/quic-go"
)

// connectionIDs issues two-byte IDs for a socket with one connection. The peer puts one into
// every packet, and an empty ID would hide stateless resets from quic-go. The zero value is ready for use.
type connectionIDs struct {
	mu     sync.Mutex
	issued map[[2]byte]bool
}

// GenerateConnectionID implements [quic.ConnectionIDGenerator]. It draws a random ID that is still unused, because an
// ID must neither be issued twice nor be linkable to another (RFC 9000 section 5.1). They run out after about
// 650 million packets, and the error then ends the connection, which is dialed again.
func (g *connectionIDs) GenerateConnectionID() (quic.ConnectionID, error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if len(g.issued) == 1<<16 {
		return quic.ConnectionID{}, errors.New("all connection IDs have been used")
	}
	if g.issued == nil {
		g.issued = map[[2]byte]bool{}
	}

	var id [2]byte
	for {
		rand.Read(id[:])
		if !g.issued[id] {
			g.issued[id] = true
			return quic.ConnectionIDFromBytes(id[:]), nil
		}
	}
}

// ConnectionIDLen implements [quic.ConnectionIDGenerator].
func (g *connectionIDs) ConnectionIDLen() int { return 2 }
