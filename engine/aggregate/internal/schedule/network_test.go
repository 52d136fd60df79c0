package schedule

import (
	"container/heap"
	"math/rand/v2"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// A network joins two Schedulers by a link without loss, and runs hosts on them in virtual time.
type network struct {
	now    time.Duration
	events events
	rtt    time.Duration
	// answerWithin is how soon a lane acknowledges the frames of its peer, or zero for no limit.
	answerWithin time.Duration
	random       *rand.Rand
	ends         [2]gateway
}

type gateway struct {
	*Scheduler
	peer       *gateway
	deliveries []func()
	arrival    time.Duration // arrival is when the last frame reaches the other end.
	frames     int
	answer     deadline // answer is when the peer must get a frame that acknowledges its own.
}

type event struct {
	at    time.Duration
	order int
	run   func()
}

type events struct {
	list  []event
	added int
}

func (e *events) Len() int      { return len(e.list) }
func (e *events) Swap(i, j int) { e.list[i], e.list[j] = e.list[j], e.list[i] }
func (e *events) Push(x any)    { e.list = append(e.list, x.(event)) }
func (e *events) Less(i, j int) bool {
	a, b := e.list[i], e.list[j]
	return a.at < b.at || a.at == b.at && a.order < b.order
}
func (e *events) Pop() any {
	last := e.list[len(e.list)-1]
	e.list = e.list[:len(e.list)-1]
	return last
}

func newNetwork(t *testing.T, window, rtt time.Duration) *network {
	n := &network{now: time.Second, rtt: rtt, answerWithin: 250 * ms, random: rand.New(rand.NewPCG(1, 2))}
	for i := range n.ends {
		n.ends[i].Scheduler = configured(t, Config{Window: window}).Scheduler
		n.ends[i].peer = &n.ends[1-i]
	}
	return n
}

func (n *network) after(d time.Duration, run func()) {
	n.events.added++
	heap.Push(&n.events, event{n.now + d, n.events.added, run})
}

// every calls run repeatedly, with the pauses that gap returns.
func (n *network) every(gap func() time.Duration, run func()) {
	n.after(gap(), func() {
		run()
		n.every(gap, run)
	})
}

func (n *network) run(d time.Duration) {
	for end := n.now + d; n.now < end; {
		var due *gateway
		next := end
		if n.events.Len() > 0 {
			next = min(next, n.events.list[0].at)
		}
		for i := range n.ends {
			g := &n.ends[i]
			at, _, ok := g.Deadline()
			if g.answer.set {
				at = min(at, g.answer.at)
			}
			if ok && at < next {
				due, next = g, at
			}
		}
		n.now = max(n.now, next)
		switch {
		case due != nil:
			n.flush(due)
		case next < end:
			heap.Pop(&n.events).(event).run()
		}
	}
}

// flush sends a frame. Its delay varies by a fifth, but frames stay in order.
func (n *network) flush(g *gateway) {
	needsAck := g.NeedsAck()
	g.Flushed(n.now, 0, 0)
	g.answer = deadline{}
	g.frames++
	g.arrival = max(g.arrival, n.now+n.rtt/2+time.Duration(n.random.Int64N(int64(n.rtt/10))))
	n.after(g.arrival-n.now, func() {
		g.peer.Received(0)
		if needsAck && n.answerWithin > 0 {
			g.peer.answer.by(n.now + n.answerWithin)
		}
	})
	for _, deliver := range g.deliveries {
		n.after(g.arrival-n.now, deliver)
	}
	g.deliveries = nil
}

// A socket is one end of a TCP connection. It acknowledges at once.
type socket struct {
	net    *network
	end    int
	peer   *socket
	flow   Flow
	nagle  bool
	window int // window limits the unacknowledged bytes, unless it is zero.

	queue                 []message
	next, acked, received seqnum.Value
	ackDue                bool
}

type message struct {
	class   parsers.Class
	size    int
	arrived func()
}

func (n *network) connect(from int) (client, server *socket) {
	client = &socket{net: n, end: from, next: 1, acked: 1, received: 1}
	server = &socket{net: n, end: 1 - from, next: 1, acked: 1, received: 1, peer: client}
	client.peer = server
	return client, server
}

func (s *socket) write(m message) {
	s.queue = append(s.queue, m)
	s.transmit()
}

// transmit sends as much of the queue as Nagle's algorithm and the window allow.
func (s *socket) transmit() {
	const mss = 1400
	for len(s.queue) > 0 {
		count, size := 0, 0
		for ; count < len(s.queue) && size+s.queue[count].size <= mss; count++ {
			size += s.queue[count].size
		}
		inFlight := int(s.acked.Size(s.next))
		if s.nagle && inFlight > 0 && count == len(s.queue) || s.window > 0 && inFlight+size > s.window {
			return
		}
		s.send(s.queue[:count], size)
		s.queue = s.queue[count:]
	}
}

func (s *socket) send(messages []message, size int) {
	p := Packet{TCP: true, Flags: 0x18, Seq: s.next, Ack: s.received, Len: size, Messages: len(messages)}
	for _, m := range messages {
		p.Classes = p.Classes.With(m.class)
	}
	s.next, s.ackDue = s.next.Add(seqnum.Size(size)), false
	g := &s.net.ends[s.end]
	g.Add(s.net.now, &p, &s.flow, &Group{})
	g.deliveries = append(g.deliveries, func() { s.peer.receive(&p, messages) })
}

func (s *socket) receive(p *Packet, messages []message) {
	s.acked, s.received, s.ackDue = p.Ack, p.Seq.Add(seqnum.Size(p.Len)), p.Len > 0
	s.transmit()
	for _, m := range messages {
		m.arrived()
	}
	if s.ackDue {
		s.send(nil, 0)
	}
}

// A client describes a publisher or requester and the server that answers it.
type client struct {
	from      int           // from is the client's end of the network.
	interval  time.Duration // interval is the time between its messages.
	poisson   bool          // poisson makes the intervals random.
	size      int           // size is that of a message, by default 40 bytes.
	inFlight  int           // inFlight limits the unanswered messages, unless it is zero.
	responses []parsers.Class
	// service and think are the times that the server takes to respond and the client to go on.
	service, think time.Duration
	nagle          bool
	tcpWindow      int
}

// The responses that follow a message. They come from the server and the client in turn.
var (
	qos1  = []parsers.Class{parsers.ClassAck}
	qos2  = []parsers.Class{parsers.ClassAck, parsers.ClassAck, parsers.ClassAck}
	reply = []parsers.Class{parsers.ClassData}
)

// start runs a client. The function that it returns reports the longest time from a message's
// creation to its arrival, including messages that have not arrived.
func (n *network) start(c client) (longest func() time.Duration) {
	near, far := n.connect(c.from)
	near.nagle, far.nagle, near.window = c.nagle, c.nagle, c.tcpWindow
	var created []time.Duration
	var worst time.Duration
	written, arrived, answered := 0, 0, 0
	var publish func()
	var respond func(step int)
	respond = func(step int) {
		if step == len(c.responses) {
			n.after(c.think, func() { answered++; publish() })
			return
		}
		[]*socket{far, near}[step%2].write(message{c.responses[step], 4, func() { respond(step + 1) }})
	}
	publish = func() {
		for ; written < len(created) && (c.inFlight == 0 || written-answered < c.inFlight); written++ {
			near.write(message{parsers.ClassData, max(c.size, 40), func() {
				worst = max(worst, n.now-created[arrived])
				arrived++
				if c.service > 0 {
					n.after(c.service, func() { respond(0) })
				} else {
					respond(0)
				}
			}})
		}
	}
	gap := func() time.Duration {
		if c.poisson {
			return time.Duration(n.random.ExpFloat64() * float64(c.interval))
		}
		return c.interval
	}
	n.after(time.Duration(n.random.Int64N(int64(c.interval))), func() {
		n.every(gap, func() { created = append(created, n.now); publish() })
	})
	return func() time.Duration {
		if arrived < len(created) {
			return max(worst, n.now-created[arrived])
		}
		return worst
	}
}
