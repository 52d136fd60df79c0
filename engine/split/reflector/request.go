package reflector

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/system"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
)

const (
	// maxPending bounds the requests that have not been answered.
	maxPending = 1024
	// handshakeTimeout is how long a client may take to acknowledge the SYN-ACK.
	handshakeTimeout = 30 * time.Second
)

var errBlocked = errors.New("the firewall blocks the gateway's port")

// A request is a SYN that has not been answered yet. It implements [netstack.Request].
type request struct {
	flow *flow
	syn  []byte // syn is owned.
	// wanted ends when the client gives the attempt up.
	wanted context.Context
}

// newRequest completes a flow for a client's SYN, which it owns from now on.
func newRequest(f *flow, syn []byte) *request {
	q := &request{flow: f, syn: syn}
	q.wanted, f.abandon = context.WithCancel(f.side.reflector.ctx)
	f.accepted = make(chan net.Conn, 1)
	return q
}

// Addrs implements [netstack.Request].
func (q *request) Addrs() (client, server netip.AddrPort) { return q.flow.remote, q.flow.local }

// WhileWanted returns a context that also ends when the client gives the attempt up.
func (q *request) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(q.wanted, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// Accept implements [netstack.Request]. If there is no memory for the connection, it refuses the client.
func (q *request) Accept() (netstack.Stream, error) {
	f := q.flow
	r := q.flow.side.reflector
	release, ok := f.side.cfg.Sockets.Reserve()
	if !ok {
		q.Refuse(system.ECONNREFUSED)
		return nil, netstack.ErrFull
	}
	r.mu.Lock()
	f.state = flowAccepting
	r.mu.Unlock()
	c, err := q.awaitSocket()
	if err != nil {
		release()
		q.abort()
		return nil, err
	}
	q.finish()
	return f.side.cfg.Sockets.Wrap(c, func() {
		release()
		r.release(f)
	}), nil
}

// awaitSocket gives the kernel the SYN, and waits for the end of the handshake.
func (q *request) awaitSocket() (net.Conn, error) {
	f := q.flow
	timeout := time.After(handshakeTimeout)
	for isFirst := true; q.wanted.Err() == nil; isFirst = false {
		if q.isUnanswered() {
			if f.family.isBlocked.Load() {
				return nil, errBlocked
			}
			if !isFirst {
				f.family.doubt()
			}
			f.side.Input([][]byte{q.syn})
		}
		select {
		case c := <-f.accepted:
			return c, nil
		case <-time.After(synInterval):
		case <-q.wanted.Done():
		case <-timeout:
			return nil, system.ETIMEDOUT
		}
	}
	return nil, system.ECONNRESET
}

func (q *request) isUnanswered() bool {
	r := q.flow.side.reflector
	r.mu.Lock()
	defer r.mu.Unlock()
	return q.flow.state == flowAccepting
}

// abort ends a handshake in the kernel. The client's next segment then gets a reset, and its next SYN a new request.
func (q *request) abort() {
	f := q.flow
	r := q.flow.side.reflector
	r.forget(f)
	q.finish()
	select {
	case c := <-f.accepted:
		netstack.NewSocket(c).Reset()
	default:
		r.cfg.Write([][]byte{netstack.AppendReset(nil, f.aliasEnd(), f.socket, f.isn+1)})
	}
}

// finish records that the request has been answered.
func (q *request) finish() {
	r := q.flow.side.reflector
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending--
	q.flow.abandon()
}

// Refuse implements [netstack.Request]. It sends a reset, nothing, or an ICMP host unreachable as a router would.
func (q *request) Refuse(reason error) {
	f := q.flow
	r := q.flow.side.reflector
	var answer []byte
	switch {
	case q.wanted.Err() != nil, errors.Is(reason, netstack.ErrNoAnswer):
	case errors.Is(reason, system.ECONNREFUSED):
		answer = tcpsegment.Append(nil, f.local.Addr(), f.remote.Addr(), &header.TCPFields{
			SrcPort: f.local.Port(), DstPort: f.remote.Port(), AckNum: f.isn + 1,
			DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagRst | header.TCPFlagAck,
		})
	default:
		answer = netstack.AppendUnreachable(nil, q.syn, netstack.NoHost, f.local.Addr())
	}
	r.forget(f)
	q.finish()
	if answer != nil {
		r.cfg.Write([][]byte{answer})
	}
}
