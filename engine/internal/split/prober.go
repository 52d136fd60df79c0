package split

import (
	"container/list"
	"context"
	"net/netip"
	"sync"
	"time"
)

const (
	// probePause separates a failed probe of a server from the next one.
	probePause = time.Second
	// probeAnswerWait is how long an unanswered probe delays that pause. The probe itself goes on, so that a
	// slow server can still answer it, and so that a late ICMP error does not cross the link.
	probeAnswerWait = 2 * time.Second
)

// A serverProber finds out when failed servers accept connections again. Each server gets at most one
// probe per probePause, however many clients and peers wait for it. Every watcher belongs to a stream, so
// the streams' budget bounds the tables.
type serverProber struct {
	try   func(ctx context.Context, client netip.Addr, server netip.AddrPort) error
	start func(func()) bool // start is [Proxy.start].

	mu      sync.Mutex // mu guards the servers and their watchers. It is taken after a peer's lock.
	servers map[netip.AddrPort]*probedServer
}

// A probedServer is a server that has watchers.
type probedServer struct {
	address netip.AddrPort
	// watchers has *watcher values. The probes use their addresses in rotation, because a firewall may
	// admit only some clients.
	watchers list.List
	stop     context.CancelFunc
}

// A watcher waits for a server on behalf of one client. Its functions must not block.
type watcher struct {
	client netip.Addr
	// isAway reports whether the client's site is disconnected. Answers to its address may then go to another hub.
	isAway func() bool
	// end is called when the server is back, or the site is away.
	end func()
}

// join adds a watcher to a server. The caller must call leave once.
func (r *serverProber) join(server netip.AddrPort, w *watcher) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers == nil {
		r.servers = make(map[netip.AddrPort]*probedServer)
	}
	s := r.servers[server]
	if s == nil {
		ctx, stop := context.WithCancel(context.Background())
		s = &probedServer{address: server, stop: stop}
		r.servers[server] = s
		r.start(func() { r.run(ctx, s) })
	}
	place := s.watchers.PushBack(w)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.watchers.Remove(place)
		if s.watchers.Len() == 0 {
			s.stop()
			delete(r.servers, server)
		}
	}
}

// run probes a server until ctx ends.
func (r *serverProber) run(ctx context.Context, s *probedServer) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for {
		select {
		case <-time.After(probePause):
		case <-ctx.Done():
			return
		}
		done := make(chan struct{})
		probes.Go(func() {
			defer close(done)
			r.probe(ctx, s)
		})
		select {
		case <-time.After(probeAnswerWait):
		case <-done:
		}
	}
}

// probe connects to a server once, and ends all its watchers if that succeeds.
func (r *serverProber) probe(ctx context.Context, s *probedServer) {
	client, ok := r.nextClient(s)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := r.try(ctx, client, s.address); err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := s.watchers.Front(); e != nil; e = e.Next() {
		e.Value.(*watcher).end()
	}
}

// nextClient returns the source address for the next probe.
func (r *serverProber) nextClient(s *probedServer) (client netip.Addr, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range s.watchers.Len() {
		w := s.watchers.Front().Value.(*watcher)
		s.watchers.MoveToBack(s.watchers.Front())
		if !w.isAway() {
			return w.client, true
		}
		w.end()
	}
	return netip.Addr{}, false
}
