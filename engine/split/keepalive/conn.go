package keepalive

import (
	"encoding/binary"
	"math"
	"time"

	"sheaf/parsers/mqtt"
)

// Never is later than any reading of the clock.
const Never time.Duration = math.MaxInt64

// A Host is the kind of host that is beside a gateway.
type Host uint8

// These are the hosts. The client is the one that opened the connection.
const (
	Client Host = iota
	Broker
)

// Other returns the host at the other end of the connection.
func (h Host) Other() Host { return 1 - h }

const (
	propertyServerKeepAlive = 0x13
	propertyReceiveMaximum  = 0x21
	flagDup                 = 0x08
	maskQoS                 = 0x06

	// AssumedLimit stands for a host's own limit of unacknowledged publishes, which MQTT does not
	// announce. It is the lowest default of the common asynchronous clients (Paho Java).
	AssumedLimit = 10
	// MinRetry is less than any host is expected to wait for a reply before it repeats a message.
	MinRetry = 500 * time.Millisecond
)

var (
	pingRequest  = []byte{byte(mqtt.PINGREQ) << 4, 0}
	pingResponse = []byte{byte(mqtt.PINGRESP) << 4, 0}
)

// A state says how far the handshake has come. A restart saves its number.
type state uint8

const (
	awaitingConnect state = iota
	awaitingConnack
	accepted
	leaving // The client has sent DISCONNECT.
	ignored // The connection is not followed.
)

// A Conn follows one connection at one gateway.
type Conn struct {
	host  Host
	state state
	// sent is the direction from the host at this end, and received is the one towards it.
	sent, received framer
	withheld       bool // withheld is set if the host's last byte may have begun a ping.

	version   uint8
	clientID  string
	interval  time.Duration // interval is the keepalive, or 0 if there is none.
	pipelined bool          // pipelined is set if the client has sent more before it had the CONNACK.
	left      bool          // left is set if the client has sent DISCONNECT, even before the CONNACK.

	heard, fed   time.Duration // These are the times of the last bytes from and to the host.
	owed         int           // owed counts the pings or answers that the host has yet to get.
	awaited      int           // awaited counts the answers that the broker owes to this gateway.
	awaitedSince time.Duration // awaitedSince is when it began to owe them.
	pinged       time.Duration // pinged is when the last ping became due or was inserted.

	acceptedAt time.Duration
	longest    time.Duration // longest is the client's longest silence so far.
	hasPinged  bool          // hasPinged is set once the client's gateway has taken a ping.
	settled    bool          // settled is set once the client's gateway has had time to report the pace.
	pace       time.Duration // pace is the longest silence as that gateway has reported it, or 0.
	stalled    bool          // stalled is set while the broker is reported as not answering.
	silent     bool          // silent is set while the client is overdue.
	wasSilent  bool          // wasSilent is what silent was at the last call of Hint.
	wasOverdue bool          // wasOverdue is set once the client's gateway has reported it as silent.
	enforces   bool          // enforces is set by Enforce.

	// earlierSilence is the part of the host's current silence that the gateway's previous process has seen.
	earlierSilence time.Duration

	inFlight, limit int           // These count the host's publishes that await PUBACK or PUBREC.
	repeatsFrom     time.Duration // repeatsFrom is MinRetry after its first one that is no duplicate, or 0.
	resent          int

	delivered int64  // delivered counts the bytes of the other host's publishes.
	arrived   uint64 // arrived counts the other host's packets.
}

// Heartbeat returns how long a gateway that keeps pings local for such a host lets its peer be silent.
// The margin lets traffic with the heartbeat's own period, such as a message a minute, replace it. The
// clients' gateway asks first, so that one exchange serves both.
func Heartbeat(host Host, heartbeat time.Duration) time.Duration {
	if host == Client {
		return heartbeat + heartbeat/16
	}
	return heartbeat + heartbeat/4
}

// New returns a Conn for a connection that has carried nothing yet.
func New(host Host) Conn {
	c := Conn{host: host, limit: AssumedLimit}
	c.from(Client).keep = true
	return c
}

// from returns the direction in which the given host sends.
func (c *Conn) from(h Host) *framer {
	if h == c.host {
		return &c.sent
	}
	return &c.received
}

// Local reports whether the connection's pings stay off the link.
func (c *Conn) Local() bool { return c.state == accepted }

// Identified reports whether the CONNECT is complete, or the connection has begun with something else.
func (c *Conn) Identified() bool { return c.state != awaitingConnect }

// IsMQTT reports whether the connection has begun with a CONNECT, and is still followed.
func (c *Conn) IsMQTT() bool { return c.state != awaitingConnect && c.state != ignored }

// OnlyConnect reports whether the client has sent a CONNECT and nothing else.
func (c *Conn) OnlyConnect() bool { return c.state == awaitingConnack && !c.pipelined }

// Interval returns the client's keepalive, or 0 if it has none or the connection is not followed.
func (c *Conn) Interval() time.Duration { return c.interval }

// ClientID returns the client identifier, or "" until the CONNECT is complete.
func (c *Conn) ClientID() string { return c.clientID }

// InFlight returns how many of the host's publishes await a reply.
func (c *Conn) InFlight() int { return c.inFlight }

// Limit returns how many publishes the host can probably have in flight, or 0 if the connection is not
// followed. It is at most AssumedLimit.
func (c *Conn) Limit() int { return c.limit }

// AtLimit reports whether the host probably cannot publish again before it gets a reply.
func (c *Conn) AtLimit() bool { return c.state != ignored && c.inFlight >= c.limit }

// Resent returns how many publishes the host has repeated on this connection while it awaited a
// reply. Those that it repeats after reconnecting do not count.
func (c *Conn) Resent() int { return c.resent }

// Delivered returns how many bytes of the other host's PUBLISH packets ToHost has taken.
func (c *Conn) Delivered() int64 { return c.delivered }

// Arrived returns how many whole packets of the other host ToHost has taken.
func (c *Conn) Arrived() uint64 { return c.arrived }

// Left reports whether the client has sent DISCONNECT.
func (c *Conn) Left() bool { return c.left }

// FromHost takes bytes that the host has sent. It returns those that must cross the link next, and
// the rest, for which it must be called again. Both borrow from b.
func (c *Conn) FromHost(now time.Duration, b []byte) (cross, rest []byte) {
	if c.state == accepted {
		c.longest = max(c.longest, c.earlierSilence+now-c.heard)
	}
	c.earlierSilence = 0
	c.heard = now
	ping := pingRequest
	if c.host == Broker {
		ping = pingResponse
		c.stalled = false
	} else {
		c.silent = false
	}
	if c.withheld && len(b) > 0 {
		c.withheld = false
		if b[0] == 0 {
			c.intercept()
			return nil, b[1:]
		}
		c.follow(now, c.host, ping[:1])
		return ping[:1], b
	}
	n := 0
	for n < len(b) && c.state != ignored {
		if c.sent.atBoundary() && c.intercepts() && b[n] == ping[0] {
			if n+1 == len(b) {
				c.withheld = true
				return b[:n], nil
			}
			if b[n+1] == 0 {
				c.intercept()
				return b[:n], b[n+2:]
			}
		}
		n += c.follow(now, c.host, b[n:])
	}
	return b, nil
}

// intercepts reports whether the host's next ping or answer ends at this gateway. A broker's answer
// crosses if the client's ping did, which happens before the client's gateway has seen the CONNACK.
func (c *Conn) intercepts() bool {
	if c.host == Client {
		return c.state == accepted
	}
	return c.awaited > 0
}

func (c *Conn) intercept() {
	if c.host == Client {
		c.owed++
		c.hasPinged = true
	} else {
		c.awaited--
	}
}

// ToHost takes bytes from the link, and returns how many of them the host gets now. That is fewer
// than len(b) if a ping or an answer must go in between. Call Insert first.
func (c *Conn) ToHost(now time.Duration, b []byte) (n int) {
	c.fed = now
	for n < len(b) && c.state != ignored {
		n += c.follow(now, c.host.Other(), b[n:])
		if c.owed > 0 && c.received.atBoundary() {
			return n
		}
	}
	return len(b)
}

// Insert returns a ping or an answer that the host must get now, or nil. The result is immutable.
// Answers wait while the other gateway is not known to be alive or the broker does not answer it, as
// they would without the gateways.
func (c *Conn) Insert(now time.Duration, alive bool) []byte {
	withholds := c.host == Client && (!alive || c.stalled)
	if c.owed == 0 || c.state != accepted || !c.received.atBoundary() || withholds {
		return nil
	}
	c.owed--
	if c.host == Client {
		return pingResponse
	}
	if c.awaited == 0 {
		c.awaitedSince = now
	}
	c.fed = now
	c.pinged = now
	c.awaited++
	return pingRequest
}

// Deadline returns when Tick must be called, or Never. It also changes when alive does.
func (c *Conn) Deadline(alive bool) time.Duration {
	if c.state != accepted {
		return Never
	}
	at := min(c.expiresAt(), c.pingAt(alive), c.silentAt())
	if !c.stalled {
		at = min(at, c.stallsAt())
	}
	return at
}

// expiresAt returns when the host has been silent for too long.
func (c *Conn) expiresAt() time.Duration {
	switch {
	case c.interval == 0, c.host == Client && !c.enforces:
	case c.host == Client: // This is one keepalive more than [MQTT-3.1.2-22] allows, because many brokers are lenient.
		return c.heard + c.interval*5/2
	case c.owed > 0: // The ping waits for the end of a packet, which may be long on a slow link.
		return max(c.pinged, c.heard, c.fed) + c.interval*3/2
	case c.awaited > 0:
		return max(c.pinged, c.heard) + c.interval
	}
	return Never
}

// pingAt returns when the broker needs the next ping.
func (c *Conn) pingAt(alive bool) time.Duration {
	switch {
	case c.host == Client, !alive, c.silent, c.owed > 0:
	case c.awaited == 0:
		return min(c.fed, c.heard) + c.period()
	case c.heard > c.pinged: // The answer waits behind messages, but the broker's keepalive runs on.
		return c.fed + c.period()
	}
	return Never
}

// Tick runs the timers. It reports whether the host has been silent for too long. The caller then
// closes the connection without a DISCONNECT, so that the broker publishes the client's will.
func (c *Conn) Tick(now time.Duration, alive bool) (expired bool) {
	if c.state != accepted {
		return false
	}
	if now >= c.expiresAt() {
		return true
	}
	if now >= c.stallsAt() {
		c.stalled = true
	}
	if now >= c.silentAt() {
		c.silent = true
	}
	if now >= c.pingAt(alive) {
		c.owed = 1
		c.pinged = now
	}
	return false
}

// Enforce makes the client's gateway end the connection of a silent client itself. The caller uses it if the
// broker has closed.
func (c *Conn) Enforce() { c.enforces = true }

// Excuse counts the host as heard. The caller uses it while it cannot read from the host.
func (c *Conn) Excuse(now time.Duration) { c.heard = now }

// follow consumes the bytes of b that belong to the sender's current packet, and returns their number.
func (c *Conn) follow(now time.Duration, sender Host, b []byte) int {
	f := c.from(sender)
	if f.atBoundary() {
		name := mqtt.Name(b[0] >> 4)
		switch {
		case c.state == awaitingConnect && (sender != Client || name != mqtt.CONNECT):
			c.ignore()
			return len(b)
		case c.state == awaitingConnack && sender == Broker:
			f.keep = name == mqtt.CONNACK // AUTH packets may come first (section 4.12).
		case c.state == awaitingConnack:
			c.pipelined = true
		}
	}
	n, ok := f.advance(b)
	if !ok {
		c.ignore()
		return len(b)
	}
	if sender != c.host && f.name() == mqtt.PUBLISH {
		c.delivered += int64(n)
	}
	if f.atBoundary() {
		c.complete(now, sender, f)
	}
	return n
}

func (c *Conn) ignore() { *c = Conn{host: c.host, state: ignored} }

// complete notes the packet that f has just finished.
func (c *Conn) complete(now time.Duration, sender Host, f *framer) {
	if sender != c.host {
		c.arrived++
	}
	switch name, own := f.name(), sender == c.host; {
	case f.keep:
		c.handshake(now, sender, f.take())
	case name == mqtt.DISCONNECT && sender == Client:
		c.left = true
		if c.state == accepted {
			c.state = leaving
			c.owed = 0
		}
	case name == mqtt.PUBLISH:
		if own && f.packets.First()&maskQoS != 0 {
			c.publish(now, f.packets.First()&flagDup != 0)
		}
	case (name == mqtt.PUBACK || name == mqtt.PUBREC) && !own:
		c.inFlight = max(c.inFlight-1, 0)
	}
}

// publish counts a message of the host. After a reconnection, a host repeats the messages of its last
// connection at once (section 4.4), and may put a new one first. Those have not waited for a reply.
func (c *Conn) publish(now time.Duration, duplicate bool) {
	if duplicate && c.repeatsFrom != 0 && now >= c.repeatsFrom && c.inFlight > 0 {
		c.resent++
	}
	if c.repeatsFrom == 0 && !duplicate && c.state == accepted {
		c.repeatsFrom = now + MinRetry
	}
	c.inFlight++
}

// handshake reads a CONNECT or a CONNACK.
func (c *Conn) handshake(now time.Duration, sender Host, packet []byte) {
	m, _, err := mqtt.Parse(packet, c.version)
	if err != nil {
		c.ignore()
		return
	}
	for _, f := range m.Fields {
		switch b := f.Bytes(packet); {
		case f.Kind == mqtt.FieldReason && b[0] != 0:
			c.ignore()
			return
		case f.Kind == mqtt.FieldClientID:
			c.clientID = string(b)
		case f.Kind == mqtt.FieldKeepAlive, f.Kind == mqtt.FieldProperty && f.Property == propertyServerKeepAlive:
			c.interval = time.Duration(binary.BigEndian.Uint16(b)) * time.Second
		case f.Kind == mqtt.FieldProperty && f.Property == propertyReceiveMaximum && sender != c.host:
			c.limit = min(c.limit, max(int(binary.BigEndian.Uint16(b)), 1))
		}
	}
	if sender == Client {
		c.state = awaitingConnack
		c.version = m.Version
		return
	}
	c.state = accepted
	c.acceptedAt = now
	c.heard = now
	c.fed = now
}
