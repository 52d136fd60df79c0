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

// Missed returns the open connections by their clients' end. Those without data, such as probes, do
// not count. Brief connections are seldom open, so the last one stands for them unless split mode has
// taken another after it, at lastSplit.
func (t *Table) Missed(now, lastSplit time.Duration, covered Filter) (here, there Missed) {
	add := func(key parsers.FlowKey, e entry) {
		client, server := endpoints(key)
		if e.state != statePassed || !e.hasData || e.expired(now) || !covered(client, server) {
			return
		}
		m := &here
		if !e.clientIsLocal {
			m = &there
			client, server = server, client
		}
		m.Count++
		m.Began = max(m.Began, time.Duration(e.beganSecond)*time.Second)
		if m.Count == 1 || client.Compare(m.Client) < 0 {
			m.Client, m.Server = client, server
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.conns {
		add(key, e)
	}
	if last := t.lastMiss; here.Count+there.Count == 0 && last.entry.seen > max(lastSplit, now-missTime) {
		add(last.key, last.entry)
	}
	return here, there
}
