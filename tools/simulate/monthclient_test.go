//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// This file has the client and the broker of month_test.go. Unlike those of device_test.go, they send
// no more than real ones, because their bytes are counted.

// pingLag is how late Paho pings on average, since it looks at the clock every 5 s.
const pingLag = 2500 * ms

// A thriftyClient pings only when it is idle. It connects again whenever its connection fails, and
// then repeats the messages that were not acknowledged.
type thriftyClient struct {
	w         *world
	id        string
	keepalive time.Duration
	topics    []string    // topics are its subscriptions.
	tls       *tls.Config // tls is nil for a connection without TLS.
	counter   *messageCounter
	outbox    chan *packets.PublishPacket

	lastID  uint16
	unacked []*packets.PublishPacket
}

// A messageCounter counts the messages of a simulation.
type messageCounter struct {
	mu      sync.Mutex
	sent    int
	waiting map[string]bool // waiting has the topic and body of those that have not arrived.
}

// next returns the PUBLISH for a source's next message.
func (t *messageCounter) next(source sites.Source, qos byte) *packets.PublishPacket {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	p.TopicName, p.Payload = source()
	p.Qos = qos
	t.sent++
	t.waiting[p.TopicName+string(p.Payload)] = true
	return p
}

// receive counts a message, and acknowledges it on conn.
func (t *messageCounter) receive(conn net.Conn, p *packets.PublishPacket) {
	t.mu.Lock()
	delete(t.waiting, p.TopicName+string(p.Payload))
	t.mu.Unlock()
	if p.Qos > 0 {
		writePacket(conn, &packets.PubackPacket{MessageType: packets.Puback, MessageID: p.MessageID})
	}
}

// missing returns the share of the messages that have not arrived.
func (t *messageCounter) missing() float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return float64(len(t.waiting)) / float64(t.sent)
}

// writePacket sends a packet. The connection's reader notices a failure.
func writePacket(conn io.Writer, p packets.ControlPacket) { conn.Write(mqttclient.Encode(p)) }

// run returns when ctx is cancelled, which stands for a loss of power.
func (c *thriftyClient) run(ctx context.Context) {
	server := netip.AddrPortFrom(hostAddr(1, false), ports[tunnel.ClassMessages])
	for {
		dialCtx, cancel := context.WithTimeout(ctx, 30*sec)
		conn, err := c.w.sites[0].hosts.dial(dialCtx, server, 0)
		cancel()
		if err == nil {
			c.serve(ctx, conn)
		}
		if !sleep(ctx, sec) {
			return
		}
	}
}

// serve uses a connection until it fails.
func (c *thriftyClient) serve(ctx context.Context, socket tunnel.TCPConn) {
	defer socket.Close()
	defer context.AfterFunc(ctx, socket.(*tcpConn).ep.Abort)()
	var conn net.Conn = socket
	if c.tls != nil {
		conn = tls.Client(socket, c.tls)
	}
	if c.connect(conn) != nil {
		return
	}
	incoming, done := make(chan packets.ControlPacket), make(chan struct{})
	defer close(done)
	go readPackets(conn, incoming, done)

	sent, heard, pinged := time.Now(), time.Now(), false
	for {
		due := time.Until(slices.MinFunc([]time.Time{sent, heard}, time.Time.Compare).Add(c.keepalive + pingLag))
		select {
		case p := <-c.outbox:
			c.publish(conn, p)
			sent = time.Now()
		case p, open := <-incoming:
			if !open {
				return
			}
			heard, pinged = time.Now(), false
			if c.receive(conn, p) {
				sent = heard
			}
		case <-time.After(due):
			if pinged {
				return
			}
			writePacket(conn, packets.NewControlPacket(packets.Pingreq))
			sent, heard, pinged = time.Now(), time.Now(), true
		}
	}
}

// readPackets passes on a connection's packets, and closes the channel when the connection ends.
func readPackets(conn net.Conn, to chan<- packets.ControlPacket, done <-chan struct{}) {
	defer close(to)
	for {
		p, err := packets.ReadPacket(conn)
		if err != nil {
			return
		}
		select {
		case to <- p:
		case <-done:
			return
		}
	}
}

func (c *thriftyClient) connect(conn net.Conn) error {
	conn.SetDeadline(time.Now().Add(connectTimeout))
	defer conn.SetDeadline(time.Time{})
	hello := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	hello.ProtocolName, hello.ProtocolVersion, hello.CleanSession = "MQTT", 4, true
	hello.ClientIdentifier, hello.Keepalive = c.id, uint16(c.keepalive/sec)
	writePacket(conn, hello)
	if err := mqttclient.Expect[*packets.ConnackPacket](conn); err != nil {
		return err
	}
	if len(c.topics) > 0 {
		request := packets.NewControlPacket(packets.Subscribe).(*packets.SubscribePacket)
		request.MessageID, request.Topics, request.Qoss = 1, c.topics, slices.Repeat([]byte{1}, len(c.topics))
		writePacket(conn, request)
	}
	for _, p := range c.unacked {
		writePacket(conn, p)
	}
	return nil
}

func (c *thriftyClient) publish(conn net.Conn, p *packets.PublishPacket) {
	if p.Qos > 0 {
		c.lastID = max(c.lastID+1, 1)
		p.MessageID = c.lastID
		c.unacked = append(c.unacked, p)
	}
	writePacket(conn, p)
}

// receive processes a packet from the broker, and reports whether it sent an answer.
func (c *thriftyClient) receive(conn net.Conn, packet packets.ControlPacket) (answered bool) {
	switch p := packet.(type) {
	case *packets.PubackPacket:
		c.unacked = slices.DeleteFunc(c.unacked, func(o *packets.PublishPacket) bool { return o.MessageID == p.MessageID })
	case *packets.PublishPacket:
		c.counter.receive(conn, p)
		return p.Qos > 0
	}
	return false
}

// A thriftyBroker serves thriftyClients. It keeps no sessions.
type thriftyBroker struct {
	counter *messageCounter
	tls     *tls.Config // tls is nil for a listener without TLS.

	mu          sync.Mutex
	clients     map[string]io.Closer // clients has the latest socket of each client identifier.
	subscribers map[string]io.Writer // subscribers has the latest connection for each topic filter.
	lastID      uint16
}

// run returns when the listener is closed.
func (b *thriftyBroker) run(l *tcpListener) {
	for {
		socket, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		go b.serve(socket)
	}
}

func (b *thriftyBroker) serve(socket net.Conn) {
	defer socket.Close()
	conn := socket
	if b.tls != nil {
		conn = tls.Server(socket, b.tls)
	}
	for timeout := connectTimeout; ; {
		conn.SetReadDeadline(time.Now().Add(timeout))
		packet, err := packets.ReadPacket(conn)
		if err != nil {
			return
		}
		switch p := packet.(type) {
		case *packets.ConnectPacket:
			timeout = time.Duration(p.Keepalive) * sec * 3 / 2
			b.takeOver(p.ClientIdentifier, socket)
			writePacket(conn, packets.NewControlPacket(packets.Connack))
		case *packets.SubscribePacket:
			b.subscribe(conn, p)
		case *packets.PublishPacket:
			b.counter.receive(conn, p)
		case *packets.PingreqPacket:
			writePacket(conn, packets.NewControlPacket(packets.Pingresp))
		}
	}
}

func (b *thriftyBroker) takeOver(id string, socket net.Conn) {
	b.mu.Lock()
	old := b.clients[id]
	b.clients[id] = socket
	b.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

func (b *thriftyBroker) subscribe(conn net.Conn, p *packets.SubscribePacket) {
	b.mu.Lock()
	for _, topic := range p.Topics {
		b.subscribers[topic] = conn
	}
	b.mu.Unlock()
	writePacket(conn, &packets.SubackPacket{MessageType: packets.Suback, MessageID: p.MessageID, ReturnCodes: p.Qoss})
}

// allCommands is the filter to which a bridge subscribes.
const allCommands = "cmd/#"

// command sends a message to its subscriber, if there is one.
func (b *thriftyBroker) command(p *packets.PublishPacket) {
	b.mu.Lock()
	conn := b.subscribers[p.TopicName]
	if conn == nil {
		conn = b.subscribers[allCommands]
	}
	b.lastID = max(b.lastID+1, 1)
	p.MessageID = b.lastID
	b.mu.Unlock()
	if conn != nil {
		writePacket(conn, p)
	}
}
