//go:build linux

package bench

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/mqttclient"
)

// A fleetDevice is an MQTT client that publishes numbered readings at QoS 1 while the fleet is talking.
// If its connection breaks, it connects again and repeats the reading that was not acknowledged.
type fleetDevice struct {
	fleet         *fleet
	address       netip.Addr
	random        *rand.Rand
	ticks         <-chan time.Time // ticks keeps the device's phase across connections.
	acknowledged  atomic.Int64     // acknowledged counts the readings, which are numbered from 1.
	unconfirmed   []byte           // unconfirmed is the PUBLISH that awaits its PUBACK.
	hasEcho       atomic.Bool
	takesRequests bool
	endTurn       func() // endTurn lets the next device log in.

	mu sync.Mutex // mu guards at.
	at deviceTimes
}

// deviceTimes has the latest time of each event.
type deviceTimes struct {
	connected           time.Time // connected is when the CONNACK arrived. It is zero without a connection.
	acknowledged, broke time.Time
}

func (d *fleetDevice) times() deviceTimes {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at
}

// setTime sets a field of d.at.
func (d *fleetDevice) setTime(field *time.Time, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*field = at
}

func (d *fleetDevice) topic() string { return "telemetry/" + d.address.String() }

func (d *fleetDevice) run() {
	f := d.fleet
	ticks := make(chan time.Time, 1)
	d.ticks = ticks
	d.random = lab.RandomFor(d.topic())
	phase := lab.RandomBelow(d.random, f.Interval)
	go func() {
		time.Sleep(phase)
		for tick := time.Tick(f.Interval); ; <-tick {
			if f.talking.Load() && len(ticks) == 0 {
				ticks <- time.Now()
			}
		}
	}()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: d.address.AsSlice()}, KeepAlive: -1, Timeout: f.Keepalive / 2}
	dialer.Control = func(_, _ string, c syscall.RawConn) (err error) {
		c.Control(func(fd uintptr) { err = syscall.BindToDevice(int(fd), f.Interface) })
		return err
	}
	for ; ; time.Sleep(time.Second) {
		if c, err := dialer.Dial("tcp4", f.Broker.String()); err == nil {
			d.serve(d.secure(c))
			c.Close()
			d.setTime(&d.at.connected, time.Time{})
			d.setTime(&d.at.broke, time.Now())
			f.broken.Add(1)
		}
	}
}

// secure adds TLS to a connection if the fleet uses it.
func (d *fleetDevice) secure(c net.Conn) net.Conn {
	if d.fleet.tls == nil {
		return c
	}
	return tls.Client(c, d.fleet.tls)
}

// serve returns when the connection breaks. As common clients do, it pings when it has sent nothing for
// the keepalive, and gives up if the answer takes as long again.
func (d *fleetDevice) serve(c net.Conn) {
	keepalive := d.fleet.Keepalive
	var idle <-chan time.Time
	send := func(packet []byte) {
		c.Write(packet) // The reader notices a failure.
		if keepalive > 0 {
			idle = time.After(keepalive)
		}
	}
	send(mqttclient.ConnectPacket(d.address.String(), true, keepalive))
	replies := readReplies(c)
	awaitsAnswer := true       // The answer is a CONNACK or a PINGRESP.
	var ticks <-chan time.Time // ticks is nil while the device cannot publish.
	echo := d.fleet.echo
	if d.hasEcho.Load() {
		echo = nil
	}
	for {
		select {
		case <-echo:
			echo = nil
			send(d.echoRequest())
		case <-ticks:
			d.unconfirmed, ticks = d.nextReading(), nil
			send(d.unconfirmed)
		case <-idle:
			if awaitsAnswer {
				return
			}
			awaitsAnswer = true
			send(mqttclient.Encode(packets.NewControlPacket(packets.Pingreq)))
		case reply := <-replies:
			switch reply := reply.(type) {
			case *packets.ConnackPacket:
				awaitsAnswer = false
				d.setTime(&d.at.connected, time.Now())
				d.endTurn()
				if d.takesRequests {
					send(subscribePacket(requestPrefix(d.address) + "#"))
				}
				if d.unconfirmed != nil {
					send(d.unconfirmed)
				}
			case *packets.PingrespPacket:
				awaitsAnswer = false
			case *packets.PubackPacket:
				d.unconfirmed = nil
				d.acknowledged.Add(1)
				d.setTime(&d.at.acknowledged, time.Now())
			case *packets.SubackPacket:
			case *packets.PublishPacket:
				if d.takesRequests {
					send(responsePacket(reply))
				} else {
					d.hasEcho.Store(true)
				}
			default:
				return
			}
			if d.unconfirmed == nil {
				ticks = d.ticks
			}
		}
	}
}

// readReplies returns the broker's packets, and closes the channel when the connection ends.
func readReplies(c net.Conn) <-chan packets.ControlPacket {
	replies := make(chan packets.ControlPacket, 2) // A PUBACK and a PINGRESP can be outstanding when the device gives up.
	go func() {
		defer close(replies)
		for {
			packet, err := packets.ReadPacket(c)
			if err != nil {
				return
			}
			replies <- packet
		}
	}()
	return replies
}

func (d *fleetDevice) nextReading() []byte {
	n := d.acknowledged.Load() + 1
	payload := fmt.Appendf(nil, `{"at":%d,"celsius":%.1f,"humidity":%d,"sequence":%d}`, time.Now().UnixMilli(), 20+d.random.Float64(), 40+d.random.IntN(5), n)
	return mqttclient.PublishPacket(uint16(n), d.topic(), payload)
}

// subscribePacket returns a SUBSCRIBE at QoS 0.
func subscribePacket(filter string) []byte {
	p := packets.NewControlPacket(packets.Subscribe).(*packets.SubscribePacket)
	p.MessageID = 1
	p.Topics = []string{filter}
	p.Qoss = []byte{0}
	return mqttclient.Encode(p)
}

// unconfirmedPacket returns a PUBLISH at QoS 0.
func unconfirmedPacket(topic string, payload []byte) []byte {
	p := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	p.TopicName = topic
	p.Payload = payload
	return mqttclient.Encode(p)
}

// A fleetConsumer subscribes to all readings, beside the broker.
type fleetConsumer struct {
	mu       sync.Mutex
	received map[string]int64 // received has the number of each topic's last reading before a gap.
}

func newFleetConsumer(s *lab.Site, broker netip.AddrPort) *fleetConsumer {
	c := &fleetConsumer{received: make(map[string]int64)}
	s.LAN.ConnectMQTT("consumer", s.Host4, broker, nil).SubscribeFunc("telemetry/#", 0, c.receive)
	return c
}

func (c *fleetConsumer) receive(_ mqtt.Client, m mqtt.Message) {
	var reading struct{ Sequence int64 }
	c.mu.Lock()
	defer c.mu.Unlock()
	if json.Unmarshal(m.Payload(), &reading) == nil && reading.Sequence == c.received[m.Topic()]+1 {
		c.received[m.Topic()]++
	}
}

// missing returns how many of the acknowledged readings have not arrived, or have arrived after a gap.
func (c *fleetConsumer) missing(acknowledged map[string]int64) (n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, count := range acknowledged {
		n += max(count-c.received[topic], 0)
	}
	return n
}
