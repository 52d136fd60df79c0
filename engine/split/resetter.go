package split

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/split/stream"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const (
	// An attempt has up to maxRounds rounds, because a packet can be lost on the local network.
	maxRounds    = 3
	roundTimeout = time.Second
	// synDelay is how long a round's SYN waits for the answer to its SYN-ACK.
	synDelay = 200 * time.Millisecond
	// urgentRounds bounds the rounds for which a new connection waits. One is not enough, because Linux
	// sends a challenge ACK only every 500 ms (tcp_invalid_ratelimit).
	urgentRounds = 2
	// maxAttempts bounds the attempts of all peers at a time. Further ones wait their turn.
	maxAttempts = 256
)

// A resetter resets hosts' connections whose sequence numbers it does not know. A host that gets a SYN on
// an open connection answers with a challenge ACK, which has the number for the reset (RFC 9293 section 3.5.1).
//
// Connection tracking passes a SYN only from the client's side, and a SYN-ACK only from the server's.
// The peer does not report which side the host was, so each round sends both.
// A firewall drops the wrong one, and a NAT may answer it with a reset of its own.
// A denial is an answer with RST or SYN, and only a denial of both segments proves that the connection is gone.
//
// A server's firewall may count a SYN as an attempt to connect. The SYN-ACK therefore goes first, and no
// SYN follows once the host has revealed its sequence number. A host that is known to be the client gets no SYN at all,
// because it may be connecting again from the same port, and a SYN would then break its handshake.
type resetter struct {
	write func(packets [][]byte)
	slots chan struct{} // slots is a semaphore. The caller of reset holds a slot.
	// isClient, if it is set, reports whether the host key.Local is known to be the client.
	isClient func(key stream.Key) bool

	// users counts the users of all attempts, so that input takes no lock while there are none.
	users atomic.Int32

	mu       sync.Mutex // mu guards attempts and their counters.
	attempts map[stream.Key]*resetAttempt
}

// A resetAttempt collects a host's answers about one connection. Concurrent callers share it.
type resetAttempt struct {
	key      stream.Key
	isClient bool
	users    int
	denials  int           // denials counts the host's denials in the current round.
	syn      *time.Timer   // syn sends the SYN of the current round. It is nil before the first.
	reset    []byte        // reset is the segment that the host has been sent, or nil. It is immutable.
	answered chan struct{} // answered is closed when the host has been sent its reset, or needs none.
	gone     chan struct{} // gone is closed when the host no longer has the connection.
}

func newResetter(write func([][]byte)) *resetter {
	return &resetter{write: write, slots: make(chan struct{}, maxAttempts), attempts: map[stream.Key]*resetAttempt{}}
}

// reset resets the connection at the host key.Local, and reports whether the host has answered. It stops
// if inUse reports that a live connection has the same addresses and ports.
func (r *resetter) reset(ctx context.Context, key stream.Key, inUse func() bool) (answered bool) {
	a := r.acquire(key)
	defer r.release(a)
	for i := 0; i < maxRounds && !inUse(); i++ {
		wasAnswered := isClosed(a.answered)
		r.sendRound(a)
		if wasAnswered {
			return true
		}
		select {
		case <-time.After(roundTimeout):
		case <-a.gone:
			return true
		case <-ctx.Done():
			return false
		}
	}
	return isClosed(a.answered)
}

// resetNow is like reset for a caller that cannot wait for slots. It returns as soon as the resets have
// been sent, or after urgentRounds rounds without an answer. The keys are borrowed for the call.
func (r *resetter) resetNow(ctx context.Context, keys []stream.Key, inUse func(stream.Key) bool) {
	rounds := urgentRounds
	for batch := range slices.Chunk(keys, maxAttempts) {
		var waiting []*resetAttempt
		for _, key := range batch {
			a := r.acquire(key)
			defer r.release(a)
			waiting = append(waiting, a)
		}
		for ; rounds > 0; rounds-- {
			waiting = slices.DeleteFunc(waiting, func(a *resetAttempt) bool {
				return isClosed(a.answered) || inUse(a.key)
			})
			answered := r.runRound(ctx, waiting)
			if answered {
				break
			}
		}
	}
}

// runRound sends one round of each attempt, and reports whether all were answered in time.
func (r *resetter) runRound(ctx context.Context, attempts []*resetAttempt) bool {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	for _, a := range attempts {
		r.sendRound(a)
	}
	for _, a := range attempts {
		select {
		case <-a.answered:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// sendRound sends a SYN-ACK to the host, and schedules a SYN in case that gets no answer.
// If the host has already been sent its reset, sendRound only repeats the reset, which may have been lost.
func (r *resetter) sendRound(a *resetAttempt) {
	r.mu.Lock()
	segment := a.reset
	if segment == nil {
		segment = tcpsegment.AppendSYN(nil, a.key.Remote, a.key.Local, true)
		a.denials = 0
		a.cancelSYN()
		if !a.isClient {
			a.syn = time.AfterFunc(synDelay, func() { r.sendSYN(a) })
		}
	}
	r.mu.Unlock()
	r.write([][]byte{slices.Clone(segment)})
}

func (r *resetter) sendSYN(a *resetAttempt) {
	r.write([][]byte{tcpsegment.AppendSYN(nil, a.key.Remote, a.key.Local, false)})
}

// cancelSYN reports whether the round's SYN was still to be sent. The caller holds the resetter's lock.
func (a *resetAttempt) cancelSYN() bool { return a.syn != nil && a.syn.Stop() }

// acquire returns the attempt for a connection. The caller must release it.
func (r *resetter) acquire(key stream.Key) *resetAttempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.attempts[key]
	if a == nil {
		a = &resetAttempt{key: key, answered: make(chan struct{}), gone: make(chan struct{})}
		a.isClient = r.isClient != nil && r.isClient(key)
		r.attempts[key] = a
	}
	a.users++
	r.users.Add(1)
	return a
}

func (r *resetter) release(a *resetAttempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.users.Add(-1)
	a.users--
	if a.users == 0 {
		a.cancelSYN()
		delete(r.attempts, a.key)
	}
}

// input consumes a host's packet if it answers an attempt's segment, and reports whether it did.
// The packet is borrowed.
func (r *resetter) input(key stream.Key, h *ip.Header) bool {
	if r.users.Load() == 0 {
		return false
	}
	r.mu.Lock()
	a := r.attempts[key]
	r.mu.Unlock()
	if a == nil || isClosed(a.gone) {
		return false
	}
	var flags header.TCPFlags // An ICMP error has none.
	segment := header.TCP(h.Payload())
	if h.Proto == ip.TCP && len(segment) >= header.TCPMinimumSize {
		flags = segment.Flags() & (header.TCPFlagSyn | header.TCPFlagAck | header.TCPFlagRst)
	}
	var reset []byte
	if flags.Contains(header.TCPFlagAck) && !flags.Contains(header.TCPFlagRst) {
		reset = netstack.AppendReset(nil, key.Remote, key.Local, segment.AckNumber())
		r.write([][]byte{slices.Clone(reset)})
	}
	needsSYN := r.record(a, flags, reset)
	if needsSYN {
		r.sendSYN(a)
	}
	return flags != header.TCPFlagSyn
}

// record updates the attempt with a host's answer, and stores the reset that was sent in reply, if any.
// It reports whether the round's SYN must be sent now, because the answer was inconclusive.
func (r *resetter) record(a *resetAttempt, flags header.TCPFlags, reset []byte) (needsSYN bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reset != nil {
		a.reset = reset
	}
	if flags.Intersects(header.TCPFlagRst | header.TCPFlagSyn) { // A server takes the SYN for a new connection.
		a.denials++
	}
	reconnects := flags == header.TCPFlagSyn
	isGone := reconnects || a.denials == 2 || (a.isClient && a.denials == 1)
	if isGone && !isClosed(a.gone) {
		close(a.gone)
	}
	if (isGone || reset != nil) && !isClosed(a.answered) {
		close(a.answered)
	}
	wasWaiting := a.cancelSYN()
	return wasWaiting && !isClosed(a.answered)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
