package bridge

import (
	"bytes"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

const (
	// connect5 is the body of the CONNECT of mosquitto 2.0, without a will and an account.
	connect5   = "\x00\x04MQTT\x05\x00\x00\x1e\x03\x21\x00\x14\x00\x02id"
	connect21  = "\x00\x04MQTT\x05\x00\x00\x1e\x06\x21\x00\x14\x22\x00\x0a\x00\x02id"
	connect311 = "\x00\x04MQTT\x84\x00\x00\x1e\x00\x02id"
	// strict holds properties that permit two messages in flight, 100 bytes in each, and ten topic aliases.
	strict     = "\x21\x00\x02\x27\x00\x00\x00\x64\x22\x00\x0a"
	ping, pong = "\xc0\x00", "\xd0\x00"

	// These are flags of a PUBLISH.
	qos0, qos1, qos2, retain = 0, 2, 4, 1
	// noLocal holds the subscription options of mosquitto's bridge.
	noLocal = 0x0d
)

// A broker is the far end of a connection. It records what it receives.
type broker struct {
	*testing.T
	conn net.Conn
	mu   sync.Mutex
	got  bytes.Buffer
	// pong, if set, is sent in answer to a ping, which is then not recorded.
	pong string
}

func newBroker(t *testing.T) (*broker, net.Conn) {
	near, far := net.Pipe()
	b := &broker{T: t, conn: far}
	go io.Copy(b, far)
	t.Cleanup(func() { far.Close() })
	return b, near
}

func (b *broker) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pong != "" && string(p) == ping {
		go io.WriteString(b.conn, b.pong)
		return len(p), nil
	}
	return b.got.Write(p)
}

func (b *broker) answerPings(packets ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pong = strings.Join(packets, "")
}

func (b *broker) send(packets ...string) {
	go io.WriteString(b.conn, strings.Join(packets, ""))
	synctest.Wait()
}

func (b *broker) take() string {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.got.Next(b.got.Len()))
}

func (b *broker) want(packets ...string) {
	b.Helper()
	if got, want := b.take(), strings.Join(packets, ""); got != want {
		b.Errorf("got %.100q, want %.100q", got, want)
	}
}

// A rig is a server without a listener, and the two brokers of its latest connection.
type rig struct {
	*testing.T
	*Server
	site, centre *broker
}

// withRig runs a test in virtual time. The commands are below c/.
func withRig(t *testing.T, limits RelayLimits, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		record := &Record{In: []string{"c/#"}, Relay: &limits}
		s := &Server{record: record, log: slog.New(slog.DiscardHandler)}
		s.memory = &memory{retained: openRetainedLog(""), witness: &s.witness}
		test(&rig{T: t, Server: s})
	})
}

// dial ends the previous connection, and begins one with the body of a CONNECT.
func (g *rig) dial(connect string) {
	if g.site != nil {
		g.site.conn.Close()
		synctest.Wait()
	}
	var site, centre net.Conn
	g.site, site = newBroker(g.T)
	g.centre, centre = newBroker(g.T)
	c, err := mqttpacket.ParseConnect([]byte(connect))
	must(g.T, err)
	r := newRelay(g.record, g.memory, g.Server, newSide(site), centre)
	g.relay, g.refusals.standing = r, status.BridgeRefusal{}
	go func() {
		if isAccepted, _ := r.login(&c); isAccepted {
			r.run(func() {
				site.Close()
				centre.Close()
			})
		}
	}()
}

// connect logs mosquitto 2.1 in, which needs no prompts. The central broker answers with the given properties.
func (g *rig) connect(properties string) {
	g.dial(connect21)
	g.centre.take()
	g.centre.send(connack(properties))
	g.site.take()
}

// both returns the sender and the receiver of a direction.
func (g *rig) both(isCommand bool) (sender, receiver *broker) {
	if isCommand {
		return g.centre, g.site
	}
	return g.site, g.centre
}

func (g *rig) wantRefusal(condition status.BridgeCondition, refusal status.BridgeRefusal) {
	g.Helper()
	if c, r := g.refusals.condition(time.Now()); c != condition || r != refusal {
		g.Errorf("got %q and %+v, want %q and %+v", c, r, condition, refusal)
	}
}

func packet(t mqttpacket.Type, flags uint8, body string) string {
	return string(mqttpacket.Append(nil, t, flags, []byte(body)...))
}

func list(properties string) string {
	return string(binary.AppendUvarint(nil, uint64(len(properties)))) + properties
}

func text(s string) string { return string(mqttpacket.AppendString(nil, s)) }

func number(n int) string { return string(binary.BigEndian.AppendUint16(nil, uint16(n))) }

func connack(properties string) string {
	return packet(mqttpacket.CONNACK, 0, "\x01\x00"+list(properties))
}

// publish returns a PUBLISH. In MQTT 5, rest begins with the properties.
func publish(flags uint8, id int, topic, rest string) string {
	if flags&mqttpacket.FlagsQoS != 0 {
		rest = number(id) + rest
	}
	return packet(mqttpacket.PUBLISH, flags, text(topic)+rest)
}

// message returns a PUBLISH at QoS 1 with a body of the given length, and with a payload that depends on its identifier.
func message(id, length int) string {
	return publish(qos1, id, "t", list("")+number(id)+strings.Repeat("x", length-8))
}

func ack(id int, code ...byte) string { return packet(mqttpacket.PUBACK, 0, number(id)+string(code)) }

func subscribe(id int, filter string, options byte) string {
	return packet(mqttpacket.SUBSCRIBE, 2, number(id)+list("")+text(filter)+string([]byte{options}))
}

func suback(id int, code byte) string {
	return packet(mqttpacket.SUBACK, 0, number(id)+list("")+string([]byte{code}))
}

func disconnect(code ...byte) string { return packet(mqttpacket.DISCONNECT, 0, string(code)) }
