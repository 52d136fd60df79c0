package conntrack

import (
	"net/netip"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/parsers"
)

// Missed describes the connections that have begun in packet mode although split mode covered them.
type Missed struct {
	Count int
	// Client and Server belong to one of them.
	Client, Server netip.AddrPort
	// Began is when the newest of them began.
	Began time.Duration
}

// A miss is the latest data that such a connection has carried.
type miss struct {
	key   parsers.FlowKey
	entry entry
}

// missTime is how long a connection counts after its end.
const missTime = 5 * time.Minute

// noteData records that the local host of a connection in statePassed has sent data. A server may
// also greet the peer's probe. The caller holds mu.
func (t *Table) noteData(key parsers.FlowKey, e *entry) {
	if e.clientIsLocal || !localnet.IsOwnPort(key.DstPort) {
		e.hasData = true
		t.lastMiss = miss{key, *e}
	}
}

// Missed returns the open connections that have begun in packet mode although split mode covers them. It counts a
// connection as "here" if its client is at this end, and as "there" if its client is behind the peer. A connection
// without data, such as a probe, does not count. lastSplit is the time at which split mode last took a connection.
func (t *Table) Missed(now, lastSplit time.Duration, covered Filter) (here, there Missed) {
	add := func(key parsers.FlowKey, e entry) {
		local, remote := endpoints(key)
		isMissed := e.state == statePassed && e.hasData && !e.expired(now) && covered(local, remote)
		if !isMissed {
			return
		}

		began := time.Duration(e.beganSecond) * time.Second
		if e.clientIsLocal {
			here.add(local, remote, began)
		} else {
			there.add(remote, local, began)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		add(key, e)
	}

	// A client that connects only briefly is seldom connected at this moment, so the last connection with data counts
	// in its place. If split mode has taken a connection since then, the cause has gone.
	last := t.lastMiss
	isRecent := last.entry.seen > now-missTime
	if here.Count+there.Count == 0 && isRecent && last.entry.seen > lastSplit {
		add(last.key, last.entry)
	}
	return here, there
}

// add counts a connection. It names the lowest client, so that the result does not depend on the order of a map.
func (m *Missed) add(client, server netip.AddrPort, began time.Duration) {
	m.Count++
	m.Began = max(m.Began, began)
	if m.Count == 1 || client.Compare(m.Client) < 0 {
		m.Client = client
		m.Server = server
	}
}
