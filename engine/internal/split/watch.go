package split

import (
	"context"
	"net/netip"
	"time"

	"sheaf/internal/core/split/servers"
	"sheaf/internal/core/split/stream"
)

// Clients keep retrying while their server is down, and each attempt would cost two datagrams. The client's
// end therefore opens a watch, and fails the attempts itself for as long as that is open. The server's end
// probes the server (prober.go), and ends the watch when the server is back.

const (
	// watchVersion is the first wire version with watches.
	watchVersion = 9
	// watchTime is when the server's end ends a watch anyway, because the client may have stopped trying.
	watchTime = 5 * time.Minute
	// maxWatchSilence is how long a watch is relied on after the peer was last heard. The next attempt then
	// crosses the link, which reveals a crashed peer and refreshes a NAT binding.
	maxWatchSilence = 25 * time.Second
)

// outboundPath returns the path of a connection whose client is at this end.
func outboundPath(key stream.Key) servers.Path {
	return servers.Path{Client: key.Local.Addr(), Server: key.Remote}
}

// noteOutcome follows the outcome of a client's stream, and opens a watch if its server keeps failing.
// The caller holds mu.
func (p *Peer) noteOutcome(now time.Duration, answered *stream.Stream) {
	if p.version < watchVersion {
		return
	}
	path := outboundPath(answered.Key())
	needsWatch := p.failures.Record(now, path, answered.Outcome())
	if !needsWatch || !p.link.Agreed || p.isDraining() {
		return
	}
	s, err := p.link.Session.Ask(now, stream.Key{Local: netip.AddrPortFrom(path.Client, stream.WatchPort), Remote: path.Server})
	if err != nil {
		return // The next failure tries again.
	}
	p.failures.BeginWatch(path)
	ctx, end := context.WithCancel(p.proxy.ctx)
	p.holdWatch(ctx, end, s, func() { p.failures.EndWatch(path, s.Outcome()) })
}

// failLocally returns the outcome of a client's attempt, and counts it, if a watch shows that the server
// is still down. Otherwise it reports false.
func (p *Peer) failLocally(client, server netip.AddrPort) (outcome stream.Outcome, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if !p.linkWorks(now, maxWatchSilence) {
		return stream.Pending, false
	}
	outcome, ok = p.failures.Answer(now, outboundPath(p.keyOf(client, server)))
	if !ok {
		return stream.Pending, false
	}
	avoided := p.link.Tally.FailedLocally(outcome, client.Addr().Is6())
	if p.cfg.OnAvoided != nil {
		p.cfg.OnAvoided(client.Addr(), avoided)
	}
	return outcome, true
}

// acceptWatch serves a watch that the peer has opened. The caller holds mu.
func (p *Peer) acceptWatch(now time.Duration, s *stream.Stream) {
	x, server := p.proxy, s.Key().Local
	if p.watches >= servers.MaxFailing || x.cfg.NoStack && !x.mayDialFromHost(server) {
		s.Refuse(now, stream.Refused)
		s.Close(now, x.policy().Prompt())
		return
	}
	p.watches++
	ctx, end := context.WithTimeout(x.ctx, watchTime)
	leave := x.prober.join(server, &watcher{client: p.remoteOf(s.Key()).Addr(), isAway: p.cfg.IsDown, end: end})
	p.holdWatch(ctx, end, s, func() {
		leave()
		p.watches--
		s.Refuse(p.now(), stream.WatchEnded)
	})
}

// holdWatch keeps a watch open until ctx ends, and calls end if the peer or the session ends it first. It
// then calls finish with mu held, and closes the stream. The caller holds mu.
func (p *Peer) holdWatch(ctx context.Context, end context.CancelFunc, s *stream.Stream, finish func()) {
	s.Notify = func() {
		if s.PeerClosed() {
			end()
		}
	}
	context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		finish()
		s.Close(p.now(), p.proxy.policy().Prompt())
		p.update(p.now())
	})
}

// tryServer connects to a server as it would for a client, and closes the connection at once.
func (x *Proxy) tryServer(ctx context.Context, client netip.Addr, server netip.AddrPort) error {
	if x.cfg.NoStack {
		host, err := x.dialSocket(ctx, 0, server)
		if err == nil {
			host.end.Close()
		}
		return err
	}
	host, err := x.Dial(ctx, netip.AddrPortFrom(client, 0), server)
	if err == nil {
		host.Close()
	}
	return err
}
