package split

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
)

// A client's new connection must not overtake its previous one. A broker would take the session over,
// drop the messages that were still to come, and publish a will that a DISCONNECT had cancelled.
//
//  1. At the client's end, the new connection's first bytes wait until the old one has written all of
//     its bytes to its stream. From then on, the stream package keeps the two in order.
//  2. At the server's end, they wait until the server has finished with the old connection.
//
// An MQTT client is known by its identifier. Other connections, including those whose TLS hides it,
// follow the last one that the same address has closed.

const (
	// predecessorPatience is how long a connection waits for a predecessor that its server does not read.
	predecessorPatience = 5 * time.Second
	// A connection waits for at most this many further bytes of its predecessor. For the same MQTT
	// client, that is all that the stack can have acknowledged. A connection that merely comes from the
	// same address may be unrelated, and waits only for about what a TCP sender has in flight.
	maxLeadOfClient, maxLeadOfAddress = 2 << 20, 128 << 10
	// unheardTime is longer than the first retransmissions on a local network take.
	unheardTime = time.Second
	// quietTime is how long Send must not have waited before the host counts as having no backlog.
	quietTime = 50 * time.Millisecond
)

// A clientKey identifies a client at a server, by its MQTT identifier or else by its address.
type clientKey struct {
	server netip.AddrPort
	id     string
	addr   netip.Addr
}

// An order is a connection's place among those of its client.
type order struct {
	identified   bool
	client       clientKey // client is valid once identified is set.
	arrived      bool      // arrived is set while the connection is in Peer.arrivals.
	noted        bool      // noted is set once noteClosed has dealt with the connection.
	unregistered bool
	hasSuccessor bool // hasSuccessor is set once the same MQTT client has connected again.

	predecessor *conn // predecessor is nil once the connection no longer waits.
	leadEnd     int64 // The wait ends once the predecessor has written this many bytes.
	stall       stall
}

// identify finds the connection's predecessor, as soon as its first bytes show who the client is.
func (c *conn) identify(now time.Duration) {
	o, p := &c.order, c.peer
	if o.identified || !c.mqtt.Identified() {
		return
	}
	client, server := c.stream.Key().Local, c.stream.Key().Remote
	if c.side == keepalive.Broker {
		client, server = server, client
	}
	o.identified, o.client = true, clientKey{server: server, id: c.mqtt.ClientID()}
	lead := int64(maxLeadOfClient)
	if o.client.id == "" {
		o.client.addr, lead = client.Addr(), maxLeadOfAddress
	}
	if c.side == keepalive.Client {
		c.configureProbes()
	}
	old := p.clients[o.client]
	if old != nil && c.side == keepalive.Broker && old.stream.Compare(c.stream) > 0 {
		return // The client's end has not kept the order, so this is the older connection.
	}
	if o.client.id != "" {
		p.clients[o.client] = c
	} else if c.side == keepalive.Client && c.mqtt.IsMQTT() {
		return // A client without an identifier has no session to take over, and may have an alarm to send.
	}
	if old != nil {
		old.order.hasSuccessor = o.client.id != ""
		o.predecessor, o.leadEnd = old, old.stream.Written()+lead
		old.dropIfAbandoned(now)
		c.schedule(now)
	}
}

// hostIsClosing reports whether the host has closed or reset its side, even if the relay has yet to see that.
func (c *conn) hostIsClosing() bool { return c.hostFIN || c.hostRST || c.hostEOF }

// noteClosed makes a connection that its client has closed the predecessor of the next one from the
// same address, unless that client is known by its identifier.
func (c *conn) noteClosed() {
	o := &c.order
	if !o.identified || o.noted || o.unregistered {
		return
	}
	o.noted = true
	if o.client.id == "" {
		c.peer.clients[o.client] = c
	}
}

// unregister takes a connection that has ended out of the clients. If it ended while it waited, the
// next one waits for its predecessor instead.
func (c *conn) unregister() {
	o, p := &c.order, c.peer
	o.unregistered = true
	for o.predecessor != nil && o.predecessor.order.unregistered {
		o.predecessor = o.predecessor.order.predecessor
	}
	switch {
	case p.clients[o.client] != c:
	case o.predecessor != nil:
		p.clients[o.client] = o.predecessor
	default:
		delete(p.clients, o.client)
	}
}

// noteArrival queues an accepted connection for orderArrivals if its first bytes or its end have come.
func (c *conn) noteArrival() {
	o := &c.order
	if !o.arrived && (!o.identified || c.stream.PeerClosed() && !o.noted) {
		o.arrived = true
		c.peer.arrivals = append(c.peer.arrivals, c)
	}
}

// orderArrivals identifies the clients of a frame's connections in the order in which the peer opened
// them, which the codec does not keep. The caller holds mu.
func (p *Peer) orderArrivals(now time.Duration) {
	arrivals := p.arrivals
	p.arrivals = nil
	slices.SortFunc(arrivals, func(a, b *conn) int { return a.stream.Compare(b.stream) })
	for _, c := range arrivals {
		c.order.arrived = false
		if c.aborted {
			continue
		}
		if data, _ := c.stream.Peek(); !c.mqtt.Identified() && len(data) > c.followed {
			c.followed += c.mqtt.ToHost(now, data[c.followed:])
		}
		c.identify(now)
		if c.stream.PeerClosed() {
			c.noteClosed()
			c.dropIfAbandoned(now)
		}
	}
}

// hasGivenUp reports whether a client that closes has waited in vain for the answer to a CONNECT that
// the link has not carried. Its close then crosses as a reset. An earlier close may be a half-close.
func (c *conn) hasGivenUp(now time.Duration) bool {
	isStuck := c.stream.Unacknowledged() > 0 && now-c.sentAt > c.peer.replyTime()
	return c.side == keepalive.Client && c.mqtt.OnlyConnect() && isStuck
}

// dropIfAbandoned ends an attempt that its client has reset or repeated, if the broker has seen none of
// it and it consists only of a CONNECT. The broker would publish its will for nothing.
func (c *conn) dropIfAbandoned(now time.Duration) {
	isUnseen := c.side == keepalive.Broker && c.delivered == 0 && !c.aborted
	data, _ := c.stream.Peek()
	onlyConnect := c.mqtt.OnlyConnect() && len(data) == c.followed && c.stream.PeerClosed()
	if isUnseen && onlyConnect && (c.order.hasSuccessor || c.stream.Err() != nil) {
		c.stream.Reset(now, c.peer.proxy.policy().Prompt())
		c.followed = 0
	}
}

// awaitsPredecessor reports whether the connection's first bytes must still wait.
func (c *conn) awaitsPredecessor(now time.Duration) bool {
	o := &c.order
	for o.predecessor != nil && !c.waitsFor(now, o.predecessor) {
		old := o.predecessor
		o.predecessor, o.stall = nil, stall{}
		if old.aborted && old.order.predecessor != nil { // It ended while it waited.
			o.predecessor = old.order.predecessor
		} else if c.side == keepalive.Client {
			c.stream.Follow(old.stream)
		}
	}
	return o.predecessor != nil
}

// waitsFor reports whether the connection could still overtake old, and there is hope for old's end.
func (c *conn) waitsFor(now time.Duration, old *conn) bool {
	o := &c.order
	var atWork bool
	switch {
	case old.aborted:
		return false
	case old.awaitsPredecessor(now):
		return true
	case c.side == keepalive.Client:
		if old.hasWrittenAll(now) || old.stream.Written() >= o.leadEnd {
			return false
		}
		atWork = old.stream.Unacknowledged() > 0 // The link is slow or down, and would hold up c as well.
	case old.isFinishedAtServer(now):
		return false
	default:
		atWork = old.stream.Outcome() == stream.Pending // It is still connecting, for a bounded time.
	}
	if atWork {
		o.stall = stall{}
	}
	return o.stall.lasted(now, old.progress()) < predecessorPatience+2*c.peer.rtt
}

// hasWrittenAll reports whether the stream has everything that the client has sent.
func (c *conn) hasWrittenAll(now time.Duration) bool {
	if c.hostIsClosing() {
		return c.hostEOF
	}
	return !c.blocked && (c.unblockedAt == 0 || now-c.unblockedAt >= quietTime)
}

// isFinishedAtServer reports whether a successor can no longer overtake anything at the server. A
// broker shows by its own close that it has read a closed connection. Other servers need not close.
func (c *conn) isFinishedAtServer(now time.Duration) bool {
	switch {
	case c.hostEOF, c.ending.expired, c.isUnheard(now):
		return true
	case c.order.client.id == "":
		return c.hostHasAll()
	}
	return c.mqtt.Local() && !c.stream.PeerClosed() && c.hostHasAll()
}

// isUnheard reports whether the server has not acknowledged bytes for so long that it has probably
// lost the connection. A server that is merely slow closes its window instead.
func (c *conn) isUnheard(now time.Duration) bool {
	if c.host == nil || now-c.deliveredAt < unheardTime {
		return false
	}
	retransmits, _ := c.host.Health()
	return retransmits
}
