package split

import (
	"context"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/split/stream"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const (
	// A host is probed up to probeRounds times, because a packet can be lost on the local network.
	probeRounds  = 3
	roundTimeout = time.Second
	// maxProbes bounds the probes of all peers at a time. Further ones wait their turn.
	maxProbes = 256
)

// A resetter resets hosts' connections whose sequence numbers it does not know. A host that gets a SYN on
// an open connection answers with an ACK, which has the number for the reset (RFC 9293 section 3.5.1).
//
// Connection tracking passes a SYN only from the client's side, and a SYN-ACK only from the server's.
// The peer does not report which side the host was, so each round sends both. A firewall drops the
// wrong one, and a NAT may answer it with a reset of its own. Only two denials therefore prove that
// the connection is gone.
type resetter struct {
	write func(packets [][]byte)
	slots chan struct{} // slots is a semaphore. The caller of probe holds a slot.

	mu     sync.Mutex
	rounds map[stream.Key]*probeRound
}

// A probeRound is a SYN and a SYN-ACK that wait for their answers.
type probeRound struct {
	denials int
	gone    chan struct{} // gone is closed when the host no longer has the connection.
}

func newResetter(write func([][]byte)) *resetter {
	return &resetter{write: write, slots: make(chan struct{}, maxProbes), rounds: map[stream.Key]*probeRound{}}
}

// probe resets the connection at the host key.Local. It stops if inUse reports that a live connection
// has the same addresses and ports.
func (r *resetter) probe(ctx context.Context, key stream.Key, inUse func() bool) {
	defer r.forget(key)
	for i := 0; i < probeRounds && !inUse(); i++ {
		round := r.beginRound(key)
		r.write([][]byte{netstack.AppendSYN(nil, key.Remote, key.Local, true), netstack.AppendSYN(nil, key.Remote, key.Local, false)})
		select {
		case <-time.After(roundTimeout):
		case <-round.gone:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (r *resetter) beginRound(key stream.Key) *probeRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	round := &probeRound{gone: make(chan struct{})}
	r.rounds[key] = round
	return round
}

func (r *resetter) forget(key stream.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.rounds, key)
}

// input consumes a host's packet if it answers a probe, and reports whether it did. The packet is borrowed.
func (r *resetter) input(key stream.Key, h *ip.Header) bool {
	if len(r.slots) == 0 {
		return false
	}
	var flags header.TCPFlags // An ICMP error has none.
	segment := header.TCP(h.Payload())
	if h.Proto == ip.TCP && len(segment) >= header.TCPMinimumSize {
		flags = segment.Flags() & (header.TCPFlagSyn | header.TCPFlagAck | header.TCPFlagRst)
	}
	isAnswer := r.record(key, flags)
	if isAnswer && flags.Contains(header.TCPFlagAck) && !flags.Contains(header.TCPFlagRst) {
		r.write([][]byte{netstack.AppendReset(nil, key.Remote, key.Local, segment.AckNumber())})
	}
	return isAnswer
}

// record applies a host's packet to the round for its connection, and reports whether it is an answer.
func (r *resetter) record(key stream.Key, flags header.TCPFlags) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	round := r.rounds[key]
	if round == nil {
		return false
	}
	if flags.Intersects(header.TCPFlagRst | header.TCPFlagSyn) { // A server takes the SYN for a new connection.
		round.denials++
	}
	reconnects := flags == header.TCPFlagSyn
	if reconnects || round.denials == 2 {
		close(round.gone)
		delete(r.rounds, key)
	}
	return !reconnects
}
