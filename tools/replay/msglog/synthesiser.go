package msglog

import (
	"container/list"
	"iter"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/pcap"
)

const (
	brokerPort = 1883
	writeTime  = 60 * time.Microsecond  // writeTime is the mean time between a client's writes in a burst.
	readTime   = 100 * time.Microsecond // readTime is the mean time until the broker reads and responds.
	delayedAck = 40 * time.Millisecond  // delayedAck is when a client acknowledges a response.

	// maxIdle is how long a client pings without publishing. It bounds the packets that a wrong time causes.
	maxIdle = 30 * 24 * time.Hour
)

// A Synthesiser turns messages into the packets of MQTT clients and their broker. The same
// messages always give the same packets.
type Synthesiser struct {
	// Keepalive is the clients' MQTT keepalive, or 0 for none. Like libmosquitto and Paho, a client pings
	// when it has received nothing for that long, even if it publishes at QoS 0. Set it before the first call.
	Keepalive time.Duration
	// End, if it is after the last message, is the time until which the clients continue to ping.
	End time.Time

	next      *Message  // next has been read, and waits for the pings that precede it.
	pingQueue list.List // pingQueue holds each *conn that will ping, in the order of pingAt.
	read      func() (Message, error)
	err       error // err is returned after the last packet.
	random    *rand.Rand
	now       time.Time
	conns     map[string]*conn
	timers    []timer // timers is sorted by time, and has at most two entries per connection.
	ready     []pcap.Packet
	packets   int
}

// A conn is a client's connection to the broker.
type conn struct {
	client, broker host
	packetID       uint16
	writableAt     time.Time
	activeAt       time.Time // activeAt is when the client last connected or published.
	pingAt         time.Time
	queued         *list.Element // queued is its entry in pingQueue, or nil.
}

// A host is an endpoint with the data that its application has yet to send.
type host struct {
	endpoint
	unsent    []byte
	scheduled bool
}

// A timer makes a host of a connection respond to what it has received.
type timer struct {
	at   time.Time
	conn *conn
	host *host
}

// NewSynthesiser returns a Synthesiser that calls read, usually [Reader.Next], until it fails.
func NewSynthesiser(read func() (Message, error)) *Synthesiser {
	return &Synthesiser{read: read, random: rand.New(rand.NewPCG(1, 1)), conns: make(map[string]*conn)}
}

// Next returns the next packet. After the last one it returns the error that ended the messages.
func (s *Synthesiser) Next() (pcap.Packet, error) {
	for len(s.ready) == 0 {
		switch c := s.nextToPing(); {
		case s.next == nil && s.err == nil:
			s.readNext()
		case c != nil:
			s.ping(c)
		case s.next != nil:
			s.publish(*s.next)
			s.next = nil
		case len(s.timers) > 0:
			s.advance(s.now.Add(2 * delayedAck))
		default:
			return pcap.Packet{}, s.err
		}
	}
	p := s.ready[0]
	s.ready = s.ready[1:]
	return p, nil
}

func (s *Synthesiser) readNext() {
	m, err := s.read()
	if err != nil {
		s.err = err
		return
	}
	s.next = &m
}

// nextToPing returns the first client that pings before the next message or the End, or nil.
func (s *Synthesiser) nextToPing() *conn {
	before := s.End
	if s.next != nil {
		before = s.next.Time
	}
	if first := s.pingQueue.Front(); first != nil {
		if c := first.Value.(*conn); c.pingAt.Before(before) {
			return c
		}
	}
	return nil
}

func (s *Synthesiser) ping(c *conn) {
	s.advance(c.pingAt)
	c.client.unsent = appendPingreq(nil)
	c.broker.unsent = appendPingresp(c.broker.unsent)
	s.flush(c, &c.client)
	s.restartKeepalive(c)
}

// restartKeepalive schedules a client's next ping.
func (s *Synthesiser) restartKeepalive(c *conn) {
	if c.queued != nil {
		s.pingQueue.Remove(c.queued)
		c.queued = nil
	}
	if s.Keepalive > 0 && s.now.Sub(c.activeAt) < maxIdle {
		c.pingAt = s.now.Add(s.Keepalive)
		c.queued = s.pingQueue.PushBack(c)
	}
}

// Connect connects a client unless it is connected already. Without this call, a client
// connects just before its first message.
func (s *Synthesiser) Connect(at time.Time, client string) {
	if s.conns[client] != nil {
		return
	}
	s.advance(at)
	n := len(s.conns)
	c := new(conn)
	s.conns[client] = c
	addr := [4]byte{10, byte(100 + n/250/256), byte(n / 250), byte(2 + n%250)}
	c.client.endpoint = s.newEndpoint(addr, uint16(32768+s.random.IntN(28232)), &c.broker)
	c.broker.endpoint = s.newEndpoint([4]byte{10, 2, 0, 10}, brokerPort, &c.client)
	s.emit(&c.client.endpoint, header.TCPFlagSyn, nil)
	s.emit(&c.broker.endpoint, header.TCPFlagSyn|header.TCPFlagAck, nil)
	s.emit(&c.client.endpoint, header.TCPFlagAck, nil)
	c.client.unsent = appendConnect(nil, client, s.Keepalive)
	s.flush(c, &c.client)
	c.broker.unsent = appendConnack(nil)
	s.flush(c, &c.broker)
	c.activeAt = s.now
	s.restartKeepalive(c)
}

// Clients yields the address and the name of each client that has connected, in no particular order.
func (s *Synthesiser) Clients() iter.Seq2[netip.Addr, string] {
	return func(yield func(netip.Addr, string) bool) {
		for name, c := range s.conns {
			if !yield(c.client.addr, name) {
				return
			}
		}
	}
}

func (s *Synthesiser) newEndpoint(addr [4]byte, port uint16, peer *host) endpoint {
	return endpoint{
		peer: &peer.endpoint, addr: netip.AddrFrom4(addr), port: port,
		id: uint16(s.random.Uint32()), seq: s.random.Uint32(), tsOffset: s.random.Uint32(),
	}
}

func (s *Synthesiser) publish(m Message) {
	s.Connect(m.Time, m.Client)
	c := s.conns[m.Client]
	s.advance(m.Time.Add(s.jitter(2 * readTime))) // Rounded times would be too easy to predict.
	s.advance(c.writableAt)
	c.writableAt = s.now.Add(s.jitter(writeTime))
	c.activeAt = s.now
	if m.QoS > 0 || c.queued == nil {
		s.restartKeepalive(c)
	}
	if m.QoS > 0 {
		c.packetID = c.packetID%math.MaxUint16 + 1
		c.broker.unsent = appendPuback(c.broker.unsent, c.packetID)
	}
	c.client.unsent = appendPublish(nil, m, c.packetID)
	s.flush(c, &c.client)
}

// flush sends a host's data, or else the ACK that it owes.
func (s *Synthesiser) flush(c *conn, from *host) {
	if len(from.unsent) == 0 {
		if from.unacked > 0 {
			s.emit(&from.endpoint, header.TCPFlagAck, nil)
		}
		return
	}
	for ; len(from.unsent) > mss; from.unsent = from.unsent[mss:] {
		s.emit(&from.endpoint, header.TCPFlagAck, from.unsent[:mss])
		if from.peer.unacked >= 2*mss { // RFC 9293 section 3.8.6.3
			s.emit(from.peer, header.TCPFlagAck, nil)
		}
	}
	s.emit(&from.endpoint, header.TCPFlagAck|header.TCPFlagPsh, from.unsent)
	from.unsent = nil // An idle connection must not keep a large buffer.
	if from == &c.client {
		s.schedule(timer{s.now.Add(s.jitter(readTime)), c, &c.broker})
	} else {
		s.schedule(timer{s.now.Add(delayedAck), c, &c.client})
	}
}

// schedule starts a timer unless its host already has one.
func (s *Synthesiser) schedule(t timer) {
	if !t.host.scheduled {
		t.host.scheduled = true
		i, _ := slices.BinarySearchFunc(s.timers, t, func(a, b timer) int { return a.at.Compare(b.at) })
		s.timers = slices.Insert(s.timers, i, t)
	}
}

// advance moves the clock forward and runs the timers that expire.
func (s *Synthesiser) advance(to time.Time) {
	for len(s.timers) > 0 && !s.timers[0].at.After(to) {
		t := s.timers[0]
		s.now = t.at
		s.timers = s.timers[1:]
		t.host.scheduled = false
		s.flush(t.conn, t.host)
	}
	if to.After(s.now) {
		s.now = to
	}
}

func (s *Synthesiser) emit(from *endpoint, flags header.TCPFlags, payload []byte) {
	data := from.segment(s.now, flags, payload)
	s.packets++
	s.ready = append(s.ready, pcap.Packet{Number: s.packets, Time: s.now, Data: data, WireLen: int64(len(data))})
}

// jitter returns a random duration within 50 % of mean.
func (s *Synthesiser) jitter(mean time.Duration) time.Duration {
	return mean/2 + time.Duration(s.random.Int64N(int64(mean)))
}
