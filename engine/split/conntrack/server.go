package conntrack

import (
	"net/netip"
	"time"

	"sheaf/parsers"
)

// This file finds the connections to one server at this end.

func (e entry) isOpenTo(key parsers.FlowKey, server netip.AddrPort) bool {
	local, _ := endpoints(key)
	return local == server && e.state != stateClosed
}

// HasClients reports whether a server at this end has an open connection.
func (t *Table) HasClients(server netip.AddrPort) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		if e.isOpenTo(key, server) {
			return true
		}
	}
	return false
}

// TakeClients returns the open connections of a server at this end, and considers them closed.
func (t *Table) TakeClients(now time.Duration, server netip.AddrPort) (all []Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		if e.isOpenTo(key, server) {
			t.conns[key] = entry{state: stateClosed, seen: now}
			all = append(all, e.conn(key))
		}
	}
	return all
}
