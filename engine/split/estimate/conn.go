package estimate

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/tunnel"
)

const (
	// hostMTU is the size of a host's full packet.
	hostMTU = 1500
	// synOptions is what a SYN has beyond TCPHeaders: the MSS, window scale and SACK permission.
	synOptions = 8
	// pingSize is the size of MQTT's PINGREQ and PINGRESP.
	pingSize = 2

	// These are what TLS 1.3 and TLS 1.2 add to each record with AES-GCM, and the content of a close_notify.
	tls13Record = 22
	tls12Record = 29
	tlsAlert    = 2
	// tlsTicket is the record with one of OpenSSL's session tickets, as measured with mosquitto.
	tlsTicket = 271

	// answerTime is how long after a write the peer's bytes are guessed to be its answer. A window may hold
	// a request for much longer.
	answerTime  = time.Second
	requestTime = time.Hour
)

// A Conn follows one split connection, and adds to a [Tally] what TCP would have needed beside the
// payload. Each write takes segments and ACKs, unless it joins a [flight]. If it answers the other host
// at once, it carries the ACK that has been counted for that host's write.
type Conn struct {
	tally   *Tally
	client  tunnel.Direction // client is the direction in which the client sends.
	headers int              // headers is the size of a bare segment.
	record  int              // record is what TLS adds to a write, if this gateway terminates it.
	closed  bool
	added   Volume // added is what has been counted since the last Take.

	// hosts is indexed by the direction in which each one sends.
	hosts [2]host
	// flight is the local host's latest one. The peer's statements account for those of the other host.
	flight flight
	// joined counts the local host's latest bytes that the peer will see as a single write.
	joined int
}

// A flight is the writes that a host would have sent together. Nagle's algorithm holds small writes until the
// earlier ones are acknowledged (RFC 9293 section 3.7.4), which takes a round trip of the link without sheaf.
type flight struct {
	leavesAt time.Duration
	bytes    int
}

// add takes a write, and returns how many bytes were already waiting in the flight that it joins.
func (f *flight) add(now time.Duration, bytes int, rtt time.Duration) (waiting int) {
	switch {
	case f.bytes == 0:
		f.leavesAt = now
	case now >= f.leavesAt:
		*f = flight{leavesAt: max(now, f.leavesAt+rtt)}
	}
	waiting = f.bytes
	f.bytes += bytes
	return waiting
}

// A host is one end of a TCP connection, as far as its ACKs and pings are concerned.
type host struct {
	// wroteAt is the time of its last write, or of its part in an assumed ping.
	wroteAt time.Duration
	// beatAt is the time of its last assumed beat in each layer.
	beatAt [beat.Layers]time.Duration
	// Until answerBy, a write answers the other host's last one. owesAck is set until the first such write.
	answerBy time.Duration
	owesAck  bool
	// interactive is set once the host has answered. Before that, Linux does not delay its ACKs.
	interactive bool
}

// A Write describes bytes that the local host has written.
type Write struct {
	Len int
	// RTT is the round-trip time of the link.
	RTT time.Duration
	// Joined is set if the bytes wait together with earlier ones, so that the peer sees a single write.
	Joined bool
	// Request is set for an MQTT message that the other host will acknowledge, and Reply for a packet
	// such as that acknowledgement.
	Request, Reply bool
}

// A Handshake describes a TLS handshake between the gateway and a local client.
type Handshake struct {
	FromClient, ToClient int // These are the bytes of each side's flights.
	TLS13, Resumed       bool
}

// Open counts the handshake of a connection whose client sends in the given direction.
func (t *Tally) Open(now time.Duration, client tunnel.Direction, ipv6 bool) Conn {
	c := t.newConn(client, ipv6)
	c.hosts = [2]host{{wroteAt: now}, {wroteAt: now}}
	c.settle(toward(client, 2*c.headers+synOptions, c.headers+synOptions))
	if client == tunnel.Sent {
		t.opened++
		t.mirror.total.Add(t.mirror.handshake)
		return c
	}
	c.added.Add(t.theirs.handshake)
	if now >= t.coveredUntil {
		t.theirs.total.Add(t.theirs.handshake)
	}
	return c
}

func (t *Tally) newConn(client tunnel.Direction, ipv6 bool) Conn {
	c := Conn{tally: t, client: client, headers: TCPHeaders}
	if ipv6 {
		c.headers += IPv6Extra
	}
	return c
}

// Take returns what the connection has added to the tally since the last call.
func (c *Conn) Take() Volume {
	v := c.added
	c.added = Volume{}
	return v
}

// settle adds what both gateways know.
func (c *Conn) settle(v Volume) {
	c.tally.settled.Add(v)
	c.added.Add(v)
}

// count adds what the local host has caused.
func (c *Conn) count(v Volume) {
	c.tally.own.Add(v)
	c.added.Add(v)
}

// guess adds what the host at the peer has probably caused.
func (c *Conn) guess(now time.Duration, v Volume) {
	if now >= c.tally.coveredUntil {
		c.tally.guess(now, v)
	} else {
		c.tally.theirs.noteTime(now)
	}
	c.added.Add(c.tally.theirs.scale(v))
}

// Close counts both FINs and the last ACK, once. The ACK of the last write usually rides on one of them.
func (c *Conn) Close() {
	if c.closed {
		return
	}
	c.closed = true
	c.settle(toward(c.client, 2*c.headers, 0))
}

// Terminated counts the TLS handshake and close_notify alerts that the client would have exchanged with the
// server. The gateway never sees the server's TLS, so it assumes its own certificates and OpenSSL's tickets.
// In TLS 1.3, OpenSSL sends two after a full handshake and one after a resumed one, to any client.
func (c *Conn) Terminated(h Handshake) {
	v := toward(c.client, h.FromClient+c.headers, h.ToClient) // The client's last flight has a segment of its own.
	v.Add(c.segments(c.client, h.FromClient))
	v.Add(c.segments(1-c.client, h.ToClient))
	c.record = tls13Record
	switch {
	case h.TLS13 && h.Resumed:
		v.Add(toward(c.client, 0, c.headers+tlsTicket))
	case h.TLS13:
		v.Add(toward(c.client, 0, 2*(c.headers+tlsTicket)))
	default: // The server has a second flight.
		c.record = tls12Record
		v.Add(toward(c.client, 0, c.headers))
	}
	alert := c.headers + c.record + tlsAlert
	v.Add(toward(c.client, alert, alert))
	c.count(v)
	c.tally.handshakes.Add(v)
}

// segments returns the headers of a write, and an ACK for every second segment (RFC 9293 section 3.8.6.3).
func (c *Conn) segments(d tunnel.Direction, bytes int) Volume {
	mss := hostMTU - c.headers
	n := (bytes + mss - 1) / mss
	return toward(d, n*c.headers, (n+1)/2*c.headers)
}

// furtherSegments returns what some bytes of the local host add to the segments of the earlier ones that they join.
func (c *Conn) furtherSegments(earlier, bytes int) Volume {
	before, after := c.segments(tunnel.Sent, earlier), c.segments(tunnel.Sent, earlier+bytes)
	return Volume{after[0] - before[0], after[1] - before[1]}
}

// write returns the cost of a host's write, and records that the other host may answer it in some time.
func (c *Conn) write(now time.Duration, d tunnel.Direction, bytes int, answerIn time.Duration) Volume {
	v := c.segments(d, bytes)
	h := &c.hosts[d]
	if h.owesAck && now < h.answerBy {
		if h.interactive {
			v[d] -= uint64(c.headers)
		}
		h.interactive = true
	}
	h.owesAck = false
	h.wroteAt = now
	other := &c.hosts[1-d]
	other.owesAck = true
	other.answerBy = now + answerIn
	return v
}

// Sent counts a write of the local host, which must not be empty.
func (c *Conn) Sent(now time.Duration, w Write) {
	c.count(toward(tunnel.Sent, c.record, 0))
	if h := &c.hosts[tunnel.Sent]; w.Reply && !h.owesAck && now < h.answerBy {
		return // This is a further reply to requests that the peer has joined, and has counted in full.
	}
	answerIn := answerTime
	if w.Request {
		answerIn = requestTime
	}
	alone := c.write(now, tunnel.Sent, w.Len, answerIn)
	c.mirrorGuess(now, w, alone)
	size := w.Len + c.record
	if waiting := c.flight.add(now, size, w.RTT); waiting > 0 {
		c.count(c.furtherSegments(waiting, size))
		return
	}
	c.count(alone)
	if w.Joined && w.Request { // The reply would have had a segment and an ACK of its own.
		c.count(toward(tunnel.Sent, c.headers, 0))
	}
}

// mirrorGuess makes the peer's guess about a write, given what the write would cost alone.
func (c *Conn) mirrorGuess(now time.Duration, w Write, alone Volume) {
	if !w.Joined {
		c.joined = 0
		c.tally.mirror.guess(now, alone)
	} else if further := c.furtherSegments(c.joined, w.Len); further.Sum() > 0 {
		c.tally.mirror.guess(now, further)
	}
	c.joined += w.Len
}

// Received counts bytes that the local host has been given, which must not be empty.
func (c *Conn) Received(now time.Duration, bytes int) {
	c.guess(now, c.write(now, tunnel.Received, bytes, tcpAckDelay))
	c.count(toward(tunnel.Received, c.record, 0))
}

// ping returns the cost of n PINGREQs with so much TLS overhead, their answers and the ACKs of those. A
// broker that has not answered the client's last write acknowledges the first ping before it answers.
func (c *Conn) ping(n, record int) Volume {
	packet := c.headers + record + pingSize
	v := toward(c.client, n*(packet+c.headers), n*packet)
	if c.hosts[1-c.client].owesAck {
		v.Add(toward(c.client, 0, c.headers))
	}
	return v
}

// Pinged counts a ping of the local client that the gateway has answered.
func (c *Conn) Pinged() {
	c.count(c.ping(1, c.record))
	c.hosts[1-c.client].owesAck = false
}

// AssumePings makes the guess about the client's pings up to now. Most MQTT libraries ping when either
// direction has been silent for the keepalive. It must be called before each write or ping is counted.
func (c *Conn) AssumePings(now, keepalive time.Duration) {
	silentSince := min(c.hosts[0].wroteAt, c.hosts[1].wroteAt)
	if keepalive <= 0 || now < silentSince+keepalive {
		return
	}
	n := (now - silentSince) / keepalive
	for d := range c.hosts {
		c.hosts[d].wroteAt = max(c.hosts[d].wroteAt, silentSince+n*keepalive)
	}
	if v := c.ping(int(n), 0); c.client == tunnel.Sent {
		c.tally.mirror.guess(now, v)
	} else {
		c.guess(now, v)
		c.hosts[1-c.client].owesAck = false
	}
}
