package split

import (
	"container/list"
	"context"
	"net/netip"
	"sync"
	"time"
)

// After a hub's restart, the clients of all sites connect at once, and no link slows their handshakes
// down. They would overflow the server's listen queue, so each dial waits for a turn.
const (
	// maxTurns bounds the turns at one server. It is below mosquitto's backlog of 100.
	maxTurns = 64
	// maxTurnsOfPeer leaves turns for the others if the server ignores the SYNs of one peer's clients.
	maxTurnsOfPeer = maxTurns / 2
	// synTime ends the turn of a dial whose SYN is unanswered. TCP repeats it then (RFC 6298 section 2.1).
	synTime = time.Second
	// A connection stays in the listen queue after its handshake, and only the server's first bytes show
	// that it has left. acceptTime ends the turn if there are none.
	acceptTime = 100 * time.Millisecond
)

// A dialQueue hands out the turns. Peers get them in rotation, and each peer's dials in the order in
// which they joined. Every entry belongs to a stream, so the streams' budget bounds the queue.
type dialQueue struct {
	mu      sync.Mutex // mu guards the queue and its turns. It is taken after a peer's lock.
	servers map[netip.AddrPort]*serverDials
}

// serverDials holds the dials to one server.
type serverDials struct {
	address netip.AddrPort
	active  int
	peers   map[*Peer]*peerDials
	ready   list.List // ready has the *peerDials that can use a turn.
}

// peerDials holds one peer's dials to one server.
type peerDials struct {
	peer    *Peer
	server  *serverDials
	active  int
	waiting list.List     // waiting has the *turn values that have not begun.
	inReady *list.Element // inReady is nil unless the peer is in server.ready.
}

// A turn is the place of one dial in the queue.
type turn struct {
	queue     *dialQueue
	dials     *peerDials    // dials is nil once the turn has ended.
	inWaiting *list.Element // inWaiting is nil once the turn has begun.
	begun     chan struct{}
	timer     *time.Timer
}

// join queues a dial. The caller must end the turn.
func (q *dialQueue) join(server netip.AddrPort, p *Peer) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.servers == nil {
		q.servers = make(map[netip.AddrPort]*serverDials)
	}
	s := q.servers[server]
	if s == nil {
		s = &serverDials{address: server, peers: make(map[*Peer]*peerDials)}
		q.servers[server] = s
	}
	d := s.peers[p]
	if d == nil {
		d = &peerDials{peer: p, server: s}
		s.peers[p] = d
	}
	t := &turn{queue: q, dials: d, begun: make(chan struct{})}
	t.inWaiting = d.waiting.PushBack(t)
	d.update()
	s.beginTurns()
	return t
}

// update puts the peer into the rotation or takes it out, and forgets it when it has no dials.
func (d *peerDials) update() {
	switch isReady := d.waiting.Len() > 0 && d.active < maxTurnsOfPeer; {
	case isReady && d.inReady == nil:
		d.inReady = d.server.ready.PushBack(d)
	case !isReady && d.inReady != nil:
		d.server.ready.Remove(d.inReady)
		d.inReady = nil
	}
	if d.waiting.Len()+d.active == 0 {
		delete(d.server.peers, d.peer)
	}
}

func (s *serverDials) beginTurns() {
	for s.active < maxTurns && s.ready.Len() > 0 {
		d := s.ready.Front().Value.(*peerDials)
		s.ready.MoveToBack(d.inReady)
		t := d.waiting.Remove(d.waiting.Front()).(*turn)
		t.inWaiting, t.timer = nil, time.AfterFunc(synTime, t.end)
		close(t.begun)
		s.active++
		d.active++
		d.update()
	}
}

// wait returns when the turn has begun or ctx has ended.
func (t *turn) wait(ctx context.Context) error {
	select {
	case <-t.begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// connected records the end of the handshake.
func (t *turn) connected() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.dials != nil && t.timer != nil {
		t.timer.Reset(acceptTime)
	}
}

// end gives up the turn or its place in the queue. Further calls do nothing.
func (t *turn) end() {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	d := t.dials
	if d == nil {
		return
	}
	t.dials = nil
	s := d.server
	if t.inWaiting != nil {
		d.waiting.Remove(t.inWaiting)
	} else {
		t.timer.Stop()
		s.active--
		d.active--
	}
	d.update()
	s.beginTurns()
	if len(s.peers) == 0 {
		delete(q.servers, s.address)
	}
}
