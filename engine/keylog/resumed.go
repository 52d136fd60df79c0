package keylog

import (
	"net/netip"
	"sync"

	"sheaf/engine/aggregate/seal"
)

// resumedSessions has one entry for each TLS session that the gateway has continued after a restart, until that ends.
type resumedSessions struct {
	mu  sync.Mutex
	all map[endpoints]*seal.Session
}

type endpoints struct{ client, server netip.AddrPort }

// Resume lets the lanes decrypt a session that the gateway's previous process has begun, until forget is called.
// The session is borrowed for the call.
func (s *Keys) Resume(client, server netip.AddrPort, session *seal.Session) (forget func()) {
	r := &s.resumed
	key := endpoints{client, server}
	own := session.Clone()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = make(map[endpoints]*seal.Session)
	}
	r.all[key] = own

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.all, key)
		own.Clear()
	}
}

// find implements [seal.Config.Resumed].
func (r *resumedSessions) find(client, server netip.AddrPort) *seal.Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	if session := r.all[endpoints{client, server}]; session != nil {
		return session.Clone()
	}
	return nil
}
