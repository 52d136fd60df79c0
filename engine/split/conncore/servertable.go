package conncore

import (
	"math"
	"net/netip"
	"time"
)

const (
	// maxTrusted bounds the trusted servers. At the bound, all lose their trust and regain it with
	// their next connection.
	maxTrusted = 1024
	// MaxAsking bounds the streams to one server that wait for their outcome. Further clients wait
	// for one of those, so that an outage leaves few attempts behind that their clients have given up.
	MaxAsking = 64

	never time.Duration = math.MaxInt64
)

// A ServerPath leads from a client's address to a server. A firewall or a route may treat each client differently.
type ServerPath struct {
	Client netip.Addr
	Server netip.AddrPort
}

// A ServerTable holds the servers behind one peer. The zero value trusts none.
type ServerTable struct {
	// trusted has the servers that accepted their last connection and have ended none unprompted. The
	// value is when the oldest stream since then was opened, or never.
	trusted map[netip.AddrPort]time.Duration
	// asking counts the streams that wait for their outcome.
	asking map[netip.AddrPort]int
}

// Trust records that a server has accepted a connection.
func (t *ServerTable) Trust(server netip.AddrPort) {
	_, known := t.trusted[server]
	if t.trusted == nil || (!known && len(t.trusted) >= maxTrusted) {
		t.trusted = make(map[netip.AddrPort]time.Duration)
	}
	t.trusted[server] = never
}

// Distrust records that a server has failed or dropped a connection.
func (t *ServerTable) Distrust(server netip.AddrPort) { delete(t.trusted, server) }

// DistrustAll forgets all trusted servers.
func (t *ServerTable) DistrustAll() { clear(t.trusted) }

// Expect records that a stream has been opened without waiting for its outcome.
func (t *ServerTable) Expect(now time.Duration, server netip.AddrPort) {
	if since, ok := t.trusted[server]; ok {
		t.trusted[server] = min(since, now)
	}
}

// Trusts reports whether a server is trusted, and has not left a stream unanswered for replyTime.
func (t *ServerTable) Trusts(now time.Duration, server netip.AddrPort, replyTime time.Duration) bool {
	since, ok := t.trusted[server]
	return ok && now-replyTime < since
}

// MayAsk reports whether another stream may wait for its outcome.
func (t *ServerTable) MayAsk(server netip.AddrPort) bool { return t.asking[server] < MaxAsking }

// BeginAsking counts a stream that waits for its outcome.
func (t *ServerTable) BeginAsking(server netip.AddrPort) {
	if t.asking == nil {
		t.asking = make(map[netip.AddrPort]int)
	}
	t.asking[server]++
}

// EndAsking undoes BeginAsking.
func (t *ServerTable) EndAsking(server netip.AddrPort) {
	t.asking[server]--
	if t.asking[server] == 0 {
		delete(t.asking, server)
	}
}
