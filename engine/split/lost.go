package split

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
)

// maxLost bounds the lost connections of one peer that wait for their reset. Further ones are not reset.
const maxLost = 2 * stream.MaxStreams

// A lostConns resets the connections that one peer has reported as lost.
//
// A gateway that crashes cannot reset its hosts' connections, and a host that only listens would wait on one for ever.
// The peer therefore reports these lost connections in the next session, and this end resets them.
// A site that moves to another hub reports them to the new hub, which reaches the same servers.
type lostConns struct {
	proxy    *Proxy
	remoteOf func(stream.Key) netip.AddrPort // remoteOf is [Peer.remoteOf].
	// onLost is [PeerConfig.OnLost].
	onLost func(now time.Duration, local, remote netip.AddrPort)

	mu        *sync.Mutex  // mu is the peer's lock, and guards the fields below.
	queue     []stream.Key // queue has the connections whose reset has not begun.
	isRunning bool         // isRunning is set while a goroutine is in run.
	halfOpen  halfOpenTable
}

// add queues a connection that the peer has reported. The caller holds mu.
func (l *lostConns) add(key stream.Key) {
	x := l.proxy
	if !x.hosts.TakesPackets() || len(l.queue) >= maxLost { // The kernel has closed the redirected connections.
		return
	}
	remote := l.remoteOf(key)
	host, wasInStack := x.hostOf(key.Local, remote)
	if !wasInStack { // The kernel has reset the gateway's socket.
		return
	}
	key.Local = host
	l.queue = append(l.queue, key)
	l.halfOpen.add(stream.Key{Local: key.Local, Remote: remote})
	if !l.isRunning {
		l.isRunning = x.hosts.Go(l.run)
	}
}

// endSession forgets which connections are half-open. The queued ones are still reset. The caller holds mu.
func (l *lostConns) endSession() { l.halfOpen.clear() }

// run starts the resets of the queued connections until none is left.
func (l *lostConns) run() {
	for key, ok := l.next(); ok; key, ok = l.next() {
		for _, remote := range l.proxy.aliasesOf(l.remoteOf(key)) {
			l.startReset(remote, key.Local)
		}
	}
}

func (l *lostConns) next() (key stream.Key, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 || l.proxy.hosts.Context().Err() != nil {
		l.queue = nil
		l.isRunning = false
		return stream.Key{}, false
	}
	key = l.queue[0]
	l.queue = l.queue[1:]
	return key, true
}

// startReset waits for a free slot, and then resets a host's connection in the background.
func (l *lostConns) startReset(from, host netip.AddrPort) {
	x := l.proxy
	key := stream.Key{Local: host, Remote: from}
	x.resets.slots <- struct{}{}
	if l.onLost != nil {
		l.onLost(x.cfg.Clock(), host, from)
	}
	started := x.hosts.Go(func() {
		defer func() { <-x.resets.slots }()
		answered := x.resets.reset(x.hosts.Context(), key, func() bool { return x.isInUse(key) })
		if answered {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.halfOpen.remove(key)
		}
	})
	if !started {
		<-x.resets.slots
	}
}

// resetPredecessors resets the lost connections from a client's address to a server that has just accepted
// a new one. A broker then publishes their wills before it reads the new CONNECT.
//
// The background resets cannot ensure that order. They may still be queued, and after a failover the hosts' answers go
// to the old hub until the routes have converged. The new connection's handshake proves that the routes have converged.
func (l *lostConns) resetPredecessors(client netip.Addr, server netip.AddrPort) {
	x := l.proxy
	path := conncore.ServerPath{Client: client, Server: server}
	l.mu.Lock()
	keys, done := l.halfOpen.beginReset(path)
	l.mu.Unlock()
	if len(keys) > 0 {
		x.resets.resetNow(x.hosts.Context(), keys, x.isInUse)
		l.mu.Lock()
		l.halfOpen.endReset(path)
		l.mu.Unlock()
	}
	if done != nil {
		<-done
	}
}

// isInUse reports whether the stack has a connection with the host key.Local. It does if the host has
// connected again, or if this end has not crashed.
func (x *Proxy) isInUse(key stream.Key) bool { return x.hosts.HasConnection(key.Remote, key.Local) }

// hostOf returns the host at this end of a stream, which is the backend if the stream is intercepted.
// It reports false if the gateway reaches that backend through a socket of the kernel.
func (x *Proxy) hostOf(local, remote netip.AddrPort) (host netip.AddrPort, isInStack bool) {
	if x.isIntercepted(remote, local) {
		return x.cfg.Interceptor.DialsAsClient(remote, local)
	}
	return local, true
}

// aliasesOf returns the addresses under which a host may know the other end of its stream. A client may have
// dialled an address whose TLS this gateway terminates and forwards to remote.
func (x *Proxy) aliasesOf(remote netip.AddrPort) []netip.AddrPort {
	aliases := []netip.AddrPort{remote}
	for server, t := range x.cfg.TLS {
		if t.To == remote && server != remote {
			aliases = append(aliases, server)
		}
	}
	return aliases
}
