//go:build !slim

package netstack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// This file connects one client of a Forwarder to the server, also across an outage.

const (
	// A client that closes within promptClose has only finished sending. One that closes later may have timed out.
	promptClose = 500 * time.Millisecond
	// An outage that delays the handshake by slowDial discards a client that may have timed out.
	slowDial = 5 * time.Second
	// The server's answer can overtake the news that the tunnel is back by up to retryLag.
	retryLag = time.Second
)

var (
	errAbandoned = errors.New("the client closed its connection after waiting in an outage")
	errStopped   = errors.New("the forward has stopped")
	errOverflow  = errors.New("the client sent more during an outage than the gateway can hold")
)

// connect relays one connection, which the listener accepted in the given generation.
func (f *Forwarder) connect(ctx context.Context, c net.Conn, generation int) {
	socket := relay.NewSocket(c)
	source := f.cfg.Source
	if f.cfg.SourceOf != nil {
		if own := f.cfg.SourceOf(c.RemoteAddr()); own.IsValid() {
			source = own
		}
	}
	if !f.stack.isSource(source, f.cfg.To) { // This is not the server's fault, so keep listening.
		f.stack.forwards.Failed.Add(1)
		socket.Reset()
		return
	}

	client := relay.NewWaitingClient(socket, f.stack.memory)
	far, generation, err := f.dialForClient(ctx, client, source, generation)
	if err != nil {
		if ctx.Err() != nil {
			err = errStopped
		}
		f.noteFailure(generation, err)
		discard(client)
		if f.cfg.Discarded != nil {
			f.cfg.Discarded(c.RemoteAddr(), err)
		}
		return
	}

	f.hasRelayed.Store(true)
	if f.cfg.ProxyProtocol { // A new connection always has room for the header.
		if header, err := f.proxyHeader(c.RemoteAddr(), source); err != nil || far.Send(header) != nil {
			far.Reset() // Splice passes the reset on to the client.
		}
	}

	watched := &watchedStream{Stream: far}
	f.group.Splice(client, relay.StreamEnd{Stream: watched}, f.label(far))
	// With a Probe, a dial can succeed before the server has answered, so a refusal shows only as an early break.
	if f.cfg.Probe != nil && watched.refused.Load() {
		f.running.Go(func() { f.recheck(ctx, generation) })
	}
}

// dialForClient connects to the server for an accepted client, and returns the listener's generation at that attempt.
// After an outage it dials only once more, because each failure pauses the listener for all clients.
func (f *Forwarder) dialForClient(
	ctx context.Context, client *relay.WaitingClient, source netip.Addr, generation int,
) (Stream, int, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, f.clientTimeout, system.ETIMEDOUT)
	defer cancel()

	accepted := time.Now()
	retries := f.stack.retries.Load()
	far, err := f.dial(ctx, source) // It outlasts an impatient client, so that the Forwarder notices an outage.
	if err == nil && mayHaveGivenUp(client, accepted) && f.hasMetOutage(ctx, retries) {
		discard(far)
		return nil, generation, errAbandoned
	}

	// Neither a lack of memory nor a refusal is an outage, so the client does not wait.
	if err == nil || errors.Is(err, budget.ErrFull) || errors.Is(err, system.ECONNREFUSED) {
		return far, generation, err
	}

	f.listener.Pause(generation, err)
	return f.dialAfterOutage(ctx, client, accepted, source, generation)
}

// hasMetOutage reports whether the tunnel has come back since the stack had counted that many retries. A late answer
// alone proves nothing, because the link may be slow or the server busy.
func (f *Forwarder) hasMetOutage(ctx context.Context, retries uint64) bool {
	if f.stack.retries.Load() == retries {
		lifecycle.Sleep(ctx, retryLag)
	}
	return f.stack.retries.Load() != retries
}

// mayHaveGivenUp judges a client whose server has just answered the first dial. TCP does not show whether a client
// that has closed its side still waits for an answer, so only the times can tell.
func mayHaveGivenUp(client *relay.WaitingClient, accepted time.Time) bool {
	return time.Since(accepted) >= slowDial && whyDiscard(client, accepted) == errAbandoned
}

// whyDiscard returns why a client must not be relayed after an outage. It returns nil if the client still waits, or has
// closed its side too soon to have timed out.
func whyDiscard(client *relay.WaitingClient, accepted time.Time) error {
	select {
	case <-client.Done():
	default:
		return nil
	}

	closedAt, isClosed := client.ClosedAt()
	switch {
	case !isClosed: // The client has filled its buffer, so a close would stay hidden behind the unread bytes.
		return errOverflow
	case closedAt.Sub(accepted) > promptClose:
		return errAbandoned
	}
	return nil
}

// dialAfterOutage waits for the paused listener to resume and then dials, unless the
// client must be discarded meanwhile.
func (f *Forwarder) dialAfterOutage(
	ctx context.Context, client *relay.WaitingClient, accepted time.Time, source netip.Addr, generation int,
) (Stream, int, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	f.running.Go(func() {
		select {
		case <-client.Done():
			if why := whyDiscard(client, accepted); why != nil {
				cancel(why)
			}
		case <-ctx.Done():
		}
	})

	next, err := f.listener.AwaitResume(ctx)
	if err != nil {
		return nil, generation, err
	}

	far, err := f.dial(ctx, source)
	why := whyDiscard(client, accepted)
	if why == nil {
		return far, next, err
	}

	if err == nil {
		discard(far)
	}
	return nil, next, why
}

// discard resets and releases a connection that will not be relayed.
func discard(c relay.Sender) {
	c.Reset()
	c.Close()
}

// noteFailure counts a client that could not be connected, and pauses the listener if the server is the cause.
func (f *Forwarder) noteFailure(generation int, err error) {
	isFull := errors.Is(err, budget.ErrFull)
	if isFull || errors.Is(err, system.ECONNREFUSED) {
		f.stack.forwards.Refused.Add(1)
	} else {
		f.stack.forwards.Failed.Add(1)
	}

	isServerFault := !isFull && !errors.Is(err, errAbandoned) && !errors.Is(err, errOverflow)
	if isServerFault {
		f.listener.Pause(generation, err)
	}
}

// label returns that of a relay whose connection to the server is far, which may be nil.
func (f *Forwarder) label(far Stream) relay.Label {
	origin, _ := far.(relay.Origin)
	return relay.Label{Owner: carryover.Forwarder, To: f.cfg.To, Listener: f.cfg.From, Origin: origin}
}

// proxyHeader returns the PROXY header that identifies a client to the server.
func (f *Forwarder) proxyHeader(remote net.Addr, source netip.Addr) ([]byte, error) {
	client := netip.AddrPortFrom(source, 0)
	to := f.cfg.To
	if tcp, ok := remote.(*net.TCPAddr); ok {
		client = netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
	}
	return relay.TCPProxyHeader(client, to).Format()
}
