//go:build linux

package simulate

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/tunnel"
)

// A session is one MQTT connection that carries QoS 1 messages in one direction. Its ends neither
// reconnect nor resend, so a message that TCP does not deliver is lost.
type session struct {
	class    tunnel.Class
	v6       bool
	down     bool          // down makes the broker publish, and not the client.
	topic    int           // Sessions with the same topic have the same messages.
	begin    time.Duration // begin is when the client connects.
	offset   time.Duration // offset delays all messages.
	every    time.Duration // every is the time between messages.
	messages int
	noise    int // noise is the number of incompressible bytes in each message.

	// The world's mutex guards the remaining fields.
	latencies    []time.Duration // latencies has an entry for each message received.
	acknowledged int
	ended        int // ended counts the ends that have finished.
}

// message returns the i-th PUBLISH and its PUBACK.
func (s *session) message(i int) (publish, ack []byte) {
	random := rand.New(rand.NewPCG(uint64(s.topic), uint64(i)))
	payload := fmt.Appendf(nil, `{"seq":%d,"temperature":%.1f,"state":"running"}`, i, 20+random.NormFloat64())
	for range s.noise {
		payload = append(payload, byte(random.Uint32()))
	}
	id, topic := uint16(1+i), fmt.Sprintf("plant/%d/state", s.topic)
	return mqttclient.PublishPacket(id, topic, payload), mqttclient.PubackPacket(id)
}

var connack = mqttclient.Encode(packets.NewControlPacket(packets.Connack))

// client runs the client of the session with the given number.
func (w *world) client(number int) {
	s := &w.sessions[number]
	hosts, broker := w.sites[1-w.plan.broker].hosts, netip.AddrPortFrom(hostAddr(w.plan.broker, s.v6), ports[s.class])
	for at := s.begin; w.sleepUntil(at); at = w.now() + time.Second {
		c, err := hosts.dial(w.ctx, broker, 0)
		if err != nil {
			continue // A gateway refuses connections while its peer is down.
		}
		defer c.Close()
		if w.write(c, mqttclient.ConnectPacket(strconv.Itoa(number), false, 0)) && w.expect(c, connack) {
			w.talk(c, s, !s.down)
		}
		return
	}
}

// serve runs the broker for all sessions on a port.
func (w *world) serve(l *tcpListener) {
	for {
		c, err := l.AcceptTCP()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			p, err := packets.ReadPacket(c)
			if err != nil {
				return // The client reports this if it had considered itself connected.
			}
			number, err := strconv.Atoi(p.(*packets.ConnectPacket).ClientIdentifier)
			must(err)
			if s := &w.sessions[number]; w.write(c, connack) {
				w.talk(c, s, s.down)
			}
		}()
	}
}

// talk runs one end of a session, from the CONNACK to the other end's FIN.
func (w *world) talk(c tunnel.TCPConn, s *session, publishes bool) {
	if publishes {
		go w.publish(c, s)
	}
	for i := range s.messages {
		publish, ack := s.message(i)
		if publishes {
			if !w.expect(c, ack) {
				return
			}
			w.locked(func() { s.acknowledged++ })
			continue
		}
		slow := s == &w.sessions[0]
		if slow {
			w.sleepUntil(read(w, &w.unread))
		}
		if !w.expect(c, publish) {
			return
		}
		w.locked(func() {
			s.latencies = append(s.latencies, w.now()-s.due(i))
			if !slow {
				w.latest = max(w.latest, s.latencies[i])
			}
		})
		w.write(c, ack)
	}
	c.CloseWrite()
	if n, err := c.Read(make([]byte, 1)); err != io.EOF {
		w.find(broken, "%d bytes and %v in place of the end", n, err)
	}
	w.locked(func() { s.ended++ })
}

// due returns when the i-th message is published.
func (s *session) due(i int) time.Duration { return s.begin + s.offset + time.Duration(i+1)*s.every }

func (w *world) publish(c net.Conn, s *session) {
	for i := range s.messages {
		if publish, _ := s.message(i); !w.sleepUntil(s.due(i)) || !w.write(c, publish) {
			return
		}
	}
}

func (w *world) write(c net.Conn, b []byte) bool {
	_, err := c.Write(b)
	if err != nil && w.ctx.Err() == nil {
		w.find(broken, "%v", err)
	}
	return err == nil
}

func (w *world) expect(c net.Conn, want []byte) bool {
	got := make([]byte, len(want))
	switch _, err := io.ReadFull(c, got); {
	case w.ctx.Err() != nil:
	case err != nil:
		w.find(broken, "%v", err)
	case !bytes.Equal(got, want):
		w.find(wrongMessage, "%.80q in place of %.80q", got, want)
	default:
		return true
	}
	return false
}
