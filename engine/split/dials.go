package split

import (
	"container/list"
	"context"
	"net/netip"
	"sync"
	"time"
)

// After a hub's restart, the clients of all sites connect at once, and no link slows their handshakes
// down. They would overflow the server's listen queue, so each dial waits for a slot.
const (
	// maxDials bounds the slots at one server. It is below mosquitto's backlog of 100.
	maxDials = 64
	// maxDialsOfPeer leaves slots for the others if the server ignores the SYNs of one peer's clients.
	maxDialsOfPeer = maxDials / 2
	// synTime is how long a dial keeps its slot while its SYN is unanswered.
	// TCP then repeats the SYN (RFC 6298 section 2.1).
	synTime = time.Second
	// acceptTime is how long a connection keeps its slot after the handshake if the server sends nothing.
	// It stays in the listen queue until the server accepts it, and only the server's first bytes prove that.
	acceptTime = 100 * time.Millisecond
)

// A dialQueue hands out the slots. Peers get them in rotation, and each peer's dials in the order in
// which they joined. Every entry belongs to a stream, so the streams' budget bounds the queue.
type dialQueue struct {
	mu      sync.Mutex // mu guards the queue and its slots. It is taken after a peer's lock.
	servers map[netip.AddrPort]*serverDials
}

// serverDials holds the dials to one server.
type serverDials struct {
	address netip.AddrPort
	active  int
	peers   map[*Peer]*peerDials
	ready   list.List // ready has the *peerDials that can use a slot.
}

// peerDials holds one peer's dials to one server.
type peerDials struct {
	peer    *Peer
	server  *serverDials
	active  int
	waiting list.List     // waiting has the *dialSlot values that have not begun.
	inReady *list.Element // inReady is nil unless the peer is in server.ready.
}

// A dialSlot is the place of one dial in the queue.
type dialSlot struct {
	queue     *dialQueue
	dials     *peerDials    // dials is nil once the slot has ended.
	inWaiting *list.Element // inWaiting is nil once the slot has begun.
	begun     chan struct{}
	timer     *time.Timer
}

// join queues a dial. The caller must end the slot.
func (q *dialQueue) join(server netip.AddrPort, p *Peer) *dialSlot {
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
	t := &dialSlot{queue: q, dials: d, begun: make(chan struct{})}
	t.inWaiting = d.waiting.PushBack(t)
	d.update()
	s.grantSlots()
	return t
}

// update puts the peer into the rotation or takes it out, and forgets it when it has no dials.
func (d *peerDials) update() {
	switch isReady := d.waiting.Len() > 0 && d.active < maxDialsOfPeer; {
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

func (s *serverDials) grantSlots() {
	for s.active < maxDials && s.ready.Len() > 0 {
		d := s.ready.Front().Value.(*peerDials)
		s.ready.MoveToBack(d.inReady)
		t := d.waiting.Remove(d.waiting.Front()).(*dialSlot)
		t.inWaiting = nil
		t.timer = time.AfterFunc(synTime, t.end)
		close(t.begun)
		s.active++
		d.active++
		d.update()
	}
}

// wait returns when the slot has begun or ctx has ended.
func (t *dialSlot) wait(ctx context.Context) error {
	select {
	case <-t.begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// connected records the end of the handshake.
func (t *dialSlot) connected() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.dials != nil && t.timer != nil {
		t.timer.Reset(acceptTime)
	}
}

// end gives up the slot or its place in the queue. Further calls do nothing.
func (t *dialSlot) end() {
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
	s.grantSlots()
	if len(s.peers) == 0 {
		delete(q.servers, s.address)
	}
}
