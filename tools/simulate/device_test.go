//go:build linux

package simulate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/tunnel"
)

// This file has the MQTT clients and the broker for split mode. They record what they see, and
// messages_test.go judges the records.

// An ending is how a client's connection ends.
type ending string

const (
	disconnects ending = "DISCONNECT"
	goesSilent  ending = "silence"
	resets      ending = "reset"
)

// A device is an MQTT client. It pings once per keepalive, and connects again whenever a connection
// has ended, until its time is over.
type device struct {
	name         string
	topic        string
	qos          byte
	down         bool // down makes the broker publish, and not the client.
	noise        int  // noise is the bytes of each message that cannot be compressed.
	v6           bool
	server       netip.AddrPort // server replaces the broker's own address, if it is set.
	refused      bool           // refused means that a gateway must refuse its connections.
	refusals     int            // refusals counts those that were refused.
	noWill       bool
	slow         bool // slow makes it the victim of the fault slow-reader.
	keepalive    time.Duration
	every        time.Duration // Messages are due at begin plus the multiples of every.
	begin, until time.Duration
	lifetime     time.Duration // lifetime is the length of one connection. Zero means as long as possible.
	ending       ending
}

// A connection is the record of one TCP connection of a device. The world's mutex guards it.
type connection struct {
	*device
	number       int
	began, until time.Duration // Nothing is published from until on.

	sentAt, receivedAt, ackedAt []time.Duration // These have an entry for each message.

	// These fields are the client's view.
	lastSent time.Duration // lastSent counts from the CONNACK.
	pings    int           // pings counts those that await an answer.
	endedAt  time.Duration
	failure  error // failure is set if the connection did not end as the device intended.

	// These fields are the broker's view.
	from       netip.AddrPort
	acceptedAt time.Duration
	closedAt   time.Duration
	cause      error // cause is nil after a DISCONNECT. Otherwise the broker has published the will.
	socket     io.Closer
}

func (c *connection) String() string { return fmt.Sprintf("%s, connection %d", c.name, c.number) }

// message returns the i-th PUBLISH. It differs from all others of the simulation.
func (c *connection) message(i int) *packets.PublishPacket {
	p := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	p.TopicName, p.Qos, p.MessageID = cmp.Or(c.topic, "plant/"+c.name), c.qos, uint16(1+i)*uint16(c.qos)
	p.Payload = fmt.Appendf(nil, `{"connection":%d,"seq":%d,"state":"running"}`, c.number, i)
	random := rand.New(rand.NewPCG(uint64(c.number), uint64(i)))
	for range c.noise {
		p.Payload = append(p.Payload, byte(random.Uint32()))
	}
	return p
}

// An mqttEnd is the client's or the broker's end of a connection. Its writes never block.
type mqttEnd struct {
	*connection
	w      *world
	conn   tunnel.TCPConn
	client bool
	ctx    context.Context // ctx is cancelled when this end has finished.
	queue  chan []byte
}

func (w *world) newEnd(ctx context.Context, c *connection, conn tunnel.TCPConn, client bool) *mqttEnd {
	e := &mqttEnd{connection: c, w: w, conn: conn, client: client, ctx: ctx, queue: make(chan []byte, 1024)}
	go func() {
		for {
			select {
			case b := <-e.queue:
				conn.Write(b) // The reader notices a failure.
			case <-ctx.Done():
				return
			}
		}
	}()
	return e
}

func (e *mqttEnd) sendLocked(p packets.ControlPacket) {
	if e.client {
		if e.endedAt != 0 {
			return
		}
		e.lastSent = e.w.now()
	}
	e.queue <- mqttclient.Encode(p)
}

// publish sends the messages that become due, if this is the publishing end.
func (e *mqttEnd) publish() {
	w := e.w
	for e.client != e.down && e.every > 0 {
		due := e.begin + ((w.now()-e.begin)/e.every+1)*e.every
		if due >= e.until || !sleep(e.ctx, due-w.now()) {
			return
		}
		w.locked(func() {
			e.sendLocked(e.message(len(e.sentAt)))
			e.sentAt = append(e.sentAt, w.now())
		})
	}
}

// receiveLocked checks a packet after the handshake. Each must be exactly the next one that the other
// end has sent, so a gap, a duplicate or a change of order is a finding.
func (e *mqttEnd) receiveLocked(packet packets.ControlPacket) {
	w, ok := e.w, false
	switch p := packet.(type) {
	case *packets.PublishPacket:
		i := len(e.receivedAt)
		ok = e.client == e.down && i < len(e.sentAt) && bytes.Equal(mqttclient.Encode(p), mqttclient.Encode(e.message(i)))
		e.receivedAt = append(e.receivedAt, w.now())
		if p.Qos > 0 {
			e.sendLocked(&packets.PubackPacket{MessageType: packets.Puback, MessageID: p.MessageID})
		}
	case *packets.PubackPacket:
		i := len(e.ackedAt)
		ok = e.client != e.down && i < len(e.receivedAt) && int(p.MessageID) == 1+i
		e.ackedAt = append(e.ackedAt, w.now())
	case *packets.PingreqPacket:
		ok = !e.client
		e.sendLocked(packets.NewControlPacket(packets.Pingresp))
	case *packets.PingrespPacket:
		ok = e.client && e.pings > 0
		e.pings--
	}
	if !ok {
		w.findLocked(wrongMessage, "%v, after %d messages and %d PUBACKs: %.160v", e.connection, len(e.receivedAt), len(e.ackedAt), packet)
	}
}

// connectTimeout is how long a client waits for its CONNACK.
const connectTimeout = 90 * sec

// runDevice returns when the device's time is over.
func (w *world) runDevice(d *device) {
	server := cmp.Or(d.server, netip.AddrPortFrom(hostAddr(w.plan.broker, d.v6), ports[tunnel.ClassMessages]))
	for w.sleepUntil(d.begin); w.now() < d.until; {
		ctx, cancel := context.WithTimeout(w.ctx, 10*sec)
		conn, err := w.sites[1-w.plan.broker].hosts.dial(ctx, server, 0)
		cancel()
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) {
			w.locked(func() { d.refusals++ })
		}
		if err != nil || w.runConnection(d, conn) != nil {
			time.Sleep(sec)
		}
	}
}

// runConnection is the client's end of a connection.
func (w *world) runConnection(d *device, conn tunnel.TCPConn) error {
	defer conn.Close()
	ctx, fail := context.WithCancelCause(w.ctx)
	defer fail(nil)
	c := &connection{device: d, began: w.now(), until: min(w.now()+cmp.Or(d.lifetime, d.until), d.until)}
	e := w.newEnd(ctx, c, conn, true)
	w.locked(func() {
		c.number, w.connections = len(w.connections), append(w.connections, c)
		p := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
		p.ProtocolName, p.ProtocolVersion, p.CleanSession, p.Keepalive = "MQTT", 4, true, uint16(d.keepalive/sec)
		p.ClientIdentifier, p.UsernameFlag, p.Username = d.name, true, strconv.Itoa(c.number)
		p.WillFlag, p.WillTopic = !d.noWill, "gone/"+d.name
		e.sendLocked(p)
	})
	conn.SetReadDeadline(time.Now().Add(connectTimeout))
	err := mqttclient.Expect[*packets.ConnackPacket](conn)
	conn.SetReadDeadline(time.Time{})
	if err == nil {
		w.locked(func() { c.lastSent = w.now() })
		go e.publish()
		go func() { fail(e.readAsClient()) }()
		err = e.keepAlive()
	}
	w.locked(func() { c.endedAt, c.failure = w.now(), err })
	w.note("CLIENT ends %v: %s, failure: %v", c, d.ending, err)
	switch {
	case err != nil:
	case d.ending == disconnects:
		time.Sleep(ms) // The queue empties.
		conn.Write(mqttclient.Encode(packets.NewControlPacket(packets.Disconnect)))
	case d.ending == goesSilent:
		sleep(ctx, 4*d.keepalive)
	case d.ending == resets:
		time.Sleep(ms)
		conn.(*tcpConn).ep.Abort()
	}
	return err
}

func (e *mqttEnd) readAsClient() error {
	for {
		if e.slow {
			sleep(e.ctx, read(e.w, &e.w.unread)-e.w.now())
		}
		p, err := packets.ReadPacket(e.conn)
		if err != nil {
			return err
		}
		e.w.locked(func() { e.receiveLocked(p) })
	}
}

var errNoAnswer = errors.New("a ping was not answered")

// keepAlive pings until the connection's time is over and the client awaits no more messages.
func (e *mqttEnd) keepAlive() (err error) {
	w := e.w
	for next, done := w.now()+e.keepalive, false; !done && err == nil; {
		if !sleep(e.ctx, min(next-w.now(), max(e.until-w.now(), tick))) {
			return context.Cause(e.ctx)
		}
		w.locked(func() {
			awaits := e.qos > 0 && !e.down && len(e.ackedAt) < len(e.sentAt) || e.down && len(e.receivedAt) < len(e.sentAt)
			done = w.now() >= e.until && !awaits
			switch {
			case done || w.now() < next:
			case e.pings > 0 && !(e.slow && w.now() < w.unread+e.keepalive):
				err = errNoAnswer
			default:
				e.pings, next = e.pings+1, next+e.keepalive
				e.sendLocked(packets.NewControlPacket(packets.Pingreq))
			}
		})
	}
	return err
}

// runBroker serves the devices until the listener is closed.
func (w *world) runBroker(l *tcpListener) {
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return
		}
		go w.serveDevice(conn)
	}
}

var errTakenOver = errors.New("the client connected again")

// serveDevice is the broker's end of a connection. It closes a connection that is silent for 1.5
// keepalives or whose client connects again (MQTT 3.1.1 sections 3.1.2.10 and 3.1.4).
func (w *world) serveDevice(conn tunnel.TCPConn) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	conn.SetReadDeadline(time.Now().Add(connectTimeout))
	p, err := packets.ReadPacket(conn)
	if err != nil {
		return
	}
	number, err := strconv.Atoi(p.(*packets.ConnectPacket).Username)
	must(err)
	c := read(w, &w.connections)[number]
	e := w.newEnd(ctx, c, conn, false)
	w.locked(func() {
		if c.acceptedAt != 0 {
			w.findLocked(wrongMessage, "%v: a second CONNECT", c)
		}
		for _, old := range w.connections {
			if old.device == c.device && old.acceptedAt != 0 && old.closedAt == 0 {
				w.closeAtBrokerLocked(old, errTakenOver)
				go old.socket.Close()
			}
		}
		c.acceptedAt, c.socket, c.from = w.now(), conn, netip.MustParseAddrPort(conn.RemoteAddr().String())
		e.sendLocked(packets.NewControlPacket(packets.Connack))
	})
	go e.publish()
	for open := true; open; {
		conn.SetReadDeadline(time.Now().Add(c.keepalive * 3 / 2))
		p, err := packets.ReadPacket(conn)
		w.locked(func() {
			if _, left := p.(*packets.DisconnectPacket); left || err != nil {
				w.closeAtBrokerLocked(c, err)
			}
			open = c.closedAt == 0
			if open {
				e.receiveLocked(p)
			}
		})
	}
}

func (w *world) closeAtBrokerLocked(c *connection, cause error) {
	if c.closedAt == 0 {
		c.closedAt, c.cause = w.now(), cause
		w.note("BROKER closes %v: %v, keepalive expired: %v", c, cause, errors.Is(cause, os.ErrDeadlineExceeded))
	}
}
