package steer

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
)

const (
	// maxFlows bounds the table of one server at about 800 kB.
	maxFlows = 8192
	// A full table evicts the connections that have been idle for idleTimeout, or for endedTimeout if the client
	// has closed them or never completed its handshake. The table is searched at most once per sweepInterval.
	idleTimeout   = time.Hour
	endedTimeout  = 10 * time.Second
	sweepInterval = time.Second
)

// A flow holds what a client's segments show about its connection.
type flow struct {
	// next and acked are the sequence numbers that the server and the client expect.
	next, acked seqnum.Value
	// opened is the time of the client's first ACK, or else of its last SYN. seen is the time of its last segment.
	opened, seen time.Duration
	// established is set once the client has sent an ACK, and closed once it has sent a FIN.
	established, closed bool
	// answered is set once the client has been sent a SYN-ACK.
	answered bool
	// repeats counts the SYNs that the client has sent since the SYN-ACK, up to stuckRepeats.
	repeats uint8
	// terminated is set if the connection ends in the gateway, which chooses its path.
	terminated bool
}

// A flowTable holds the connections to one server that began in the gateway, by their clients. It sees only the
// clients' segments, which pass the gateway in both packet mode and split mode. The zero value is empty.
type flowTable struct {
	flows map[netip.AddrPort]flow
	// incomplete is set once a connection has been forgotten or left out.
	incomplete bool
	swept      time.Duration
	// served is when a client has last acknowledged data from the server.
	served time.Duration
}

// open records a client's SYN, and returns its flow. The parameter terminated says whether
// a new flow ends in the gateway.
func (t *flowTable) open(now time.Duration, client netip.AddrPort, segment header.TCP, terminated bool) flow {
	next := seqnum.Value(segment.SequenceNumber()).Add(1)
	f, known := t.flows[client]
	isRepeated := known && !f.closed && f.next == next
	hasLostStack := f.terminated && !f.established && !terminated
	if !isRepeated || hasLostStack {
		f = flow{next: next, terminated: terminated}
	}
	if f.answered && !f.established {
		f.repeats = min(f.repeats+1, stuckRepeats)
	}
	if !f.established {
		f.opened = now
	}
	f.seen = now
	if known || t.makeRoom(now) {
		t.flows[client] = f
	}
	return f
}

// answer records that a client has been sent a SYN-ACK, which is the gateway's own if isOwn is set. The first SYN-ACK
// determines where the connection ends, because the gateway may have accepted one SYN and forwarded its retransmission.
func (t *flowTable) answer(client netip.AddrPort, isOwn bool) {
	if f, known := t.flows[client]; known && !f.answered && !f.established {
		f.answered = true
		f.terminated = isOwn
		t.flows[client] = f
	}
}

// latest returns the n most recently active open connections from a subnet, or all of them if there are fewer.
func (t *flowTable) latest(subnet netip.Prefix, n int) (clients []netip.AddrPort) {
	for client, f := range t.flows {
		if f.established && !f.closed && subnet.Contains(client.Addr()) {
			clients = append(clients, client)
		}
	}
	slices.SortFunc(clients, func(a, b netip.AddrPort) int { return cmp.Compare(t.flows[b].seen, t.flows[a].seen) })
	return clients[:min(len(clients), n)]
}

// settledAt returns when all connections will have had the time for their handshakes. An attempt counts only if the
// tunnel can answer it.
func (t *flowTable) settledAt(rtt time.Duration, isDown bool) (at time.Duration) {
	for _, f := range t.flows {
		end := f.opened + SettleTime(rtt)
		if f.closed { // Only the client's last bytes have yet to cross the link.
			end = min(end, f.seen+roundTime+rtt)
		}
		if f.established || !isDown {
			at = max(at, end)
		}
	}
	return at
}

// update records any other segment, and reports whether its connection may have begun in the tunnel.
func (t *flowTable) update(now time.Duration, client netip.AddrPort, segment header.TCP) bool {
	f, known := t.flows[client]
	flags := segment.Flags()
	switch {
	case !known:
		// A table that has been full may have forgotten the connection, or left it out.
		return t.incomplete
	case flags.Contains(header.TCPFlagRst):
		delete(t.flows, client)
		return true
	case !flags.Contains(header.TCPFlagAck):
		return true
	}
	next := seqnum.Value(segment.SequenceNumber()).Add(seqnum.Size(len(segment) - int(segment.DataOffset())))
	if flags.Contains(header.TCPFlagFin) {
		next = next.Add(1)
		f.closed = true
	}
	if f.next.LessThan(next) { // A retransmission must not lower f.next.
		f.next = next
	}
	acked := seqnum.Value(segment.AckNumber())
	if f.established && f.acked.Add(1).LessThan(acked) { // An advance of only one may acknowledge the server's FIN.
		t.served = now
	}
	if !f.established || f.acked.LessThan(acked) {
		f.acked = acked
	}
	if !f.established {
		f.opened = now
	}
	f.established = true
	f.seen = now
	t.flows[client] = f
	return true
}

// makeRoom reports whether another connection fits.
func (t *flowTable) makeRoom(now time.Duration) bool {
	if t.flows == nil {
		t.flows = map[netip.AddrPort]flow{}
	}
	if len(t.flows) < maxFlows {
		return true
	}
	t.incomplete = true
	if now-t.swept >= sweepInterval {
		t.swept = now
		maps.DeleteFunc(t.flows, func(_ netip.AddrPort, f flow) bool {
			return now-f.seen >= idleTimeout || (now-f.seen >= endedTimeout && (f.closed || !f.established))
		})
	}
	return len(t.flows) < maxFlows
}
