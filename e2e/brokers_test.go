//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/pubsub"
)

// Debian's unmodified mosquitto clients publish and subscribe through the tunnel.
func TestMosquittoClients(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	l.Broker().StartMosquitto()
	for _, host := range []netip.Addr{l.Broker().Host4, l.Broker().Host6} {
		for qos := range 3 {
			topic, level := fmt.Sprintf("plant/%d", qos), fmt.Sprint(qos)
			sub := l.Clients().LAN.MosquittoSub("-h", host.String(), "-t", topic, "-q", level, "-C", "20", "-W", "60")
			pub := l.Clients().LAN.Command("mosquitto_pub", "-h", host.String(), "-t", topic, "-q", level, "-l")
			var want []string
			for i := range 20 {
				want = append(want, fmt.Sprintf(`{"line":%d,"state":"running"}`, i))
			}
			pub.Stdin = strings.NewReader(strings.Join(want, "\n") + "\n")
			if out, err := pub.CombinedOutput(); err != nil {
				t.Fatalf("mosquitto_pub: %v\n%s", err, out)
			}
			<-sub.Done
			if sub.Err != nil {
				t.Errorf("%v, QoS %d: mosquitto_sub: %v", host, qos, sub.Err)
			}
			var got []string
			for line := range strings.Lines(sub.Log.String()) {
				if strings.HasPrefix(line, "{") {
					got = append(got, strings.TrimSpace(line))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%v, QoS %d: got %q", host, qos, got)
			}
		}
	}
	lab.WantNothingLost(t, gateways...)
	for _, g := range gateways {
		s := g.MustStatus()
		p := s.Peers[0]
		t.Logf("%s: sent %d packets, %d bytes in %d frames, %d bytes", s.Device, p.Sent.Packets, p.Sent.Bytes, p.Sent.Frames, p.Sent.BytesFrames)
		if p.Carrier != "quic" || p.Sent.Packets == 0 || p.Sent.BytesFrames*2 > p.Sent.Bytes {
			t.Errorf("%s: no savings: %+v", g.Name, p.Sent)
		}
		messages := uint64(0)
		for _, lane := range p.Lanes {
			for _, e := range lane.Events {
				if e.Protocol == "mqtt" && strings.HasPrefix(e.Event, "plant/") {
					messages += e.Messages
				}
			}
		}
		// The tunnel carries a retransmitted segment too, and it may hold a whole burst of messages.
		const burst, published = 20, 2 * 3 * 20
		if again := g.Site.LAN.Retransmissions(); messages < published || messages > published+burst*again {
			t.Errorf("%s: status reports %d messages of %d, with %d retransmissions", g.Name, messages, published, again)
		}
	}
}

// TestRabbitMQ tests AMQP and STOMP with one instance of RabbitMQ.
func TestRabbitMQ(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartRabbitMQ()
	l.Compare(
		lab.Trial{
			Protocol: "amqp", Topic: "plant.line-3.state",
			Delivery: lab.TopicKey{Protocol: "amqp", Message: "basic.deliver", Topic: pubsub.Exchange + "/plant.line-3.state"},
			Typical:  2.7,
		},
		lab.Trial{
			Protocol: "amqp", Topic: "plant.line-3.orders", QoS: 1, PublisherAtSite: true,
			Delivery: lab.TopicKey{Protocol: "amqp", Message: "basic.deliver", Topic: pubsub.Exchange + "/plant.line-3.orders"},
			Ack:      lab.TopicKey{Protocol: "amqp", Message: "basic.ack"},
			Typical:  5.8,
		},
		lab.Trial{
			Protocol: "stomp", Topic: "plant.line-4.state",
			Delivery: lab.TopicKey{Protocol: "stomp", Message: "MESSAGE", Topic: "/topic/plant.line-4.state"},
			Typical:  3.2,
		},
		lab.Trial{
			Protocol: "stomp", Topic: "plant.line-4.orders", QoS: 1, PublisherAtSite: true,
			Delivery: lab.TopicKey{Protocol: "stomp", Message: "MESSAGE", Topic: "/topic/plant.line-4.orders"},
			Ack:      lab.TopicKey{Protocol: "stomp", Message: "ACK"},
			Typical:  7.9,
		},
	)
}

// TestWebSocket tests MQTT over WebSocket. Each client frame has a random mask, which adds four
// incompressible bytes to each acknowledgement.
func TestWebSocket(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto(fmt.Sprintf("listener 9001 %s", l.Broker().Host4), "protocol websockets")
	l.Compare(
		lab.Trial{
			Protocol: "mqtt over websocket", Topic: "plant/line-3/state",
			Delivery: lab.TopicKey{Protocol: "mqtt-ws", Message: "PUBLISH", Topic: "plant/line-3/state"},
			Typical:  2.5,
		},
		lab.Trial{
			Protocol: "mqtt over websocket", Topic: "plant/line-3/orders", QoS: 1, PublisherAtSite: true,
			Delivery: lab.TopicKey{Protocol: "mqtt-ws", Message: "PUBLISH", Topic: "plant/line-3/orders"},
			Ack:      lab.TopicKey{Protocol: "mqtt-ws", Message: "PUBACK"},
			Typical:  10.2,
		},
	)
}

func TestNATS(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartNATS()
	l.Compare(
		lab.Trial{
			Protocol: "nats", Topic: "plant.line-3.state",
			Delivery: lab.TopicKey{Protocol: "nats", Message: "MSG", Topic: "plant.line-3.state"},
			Typical:  4.5,
		},
		lab.Trial{
			Protocol: "nats", Topic: "plant.line-3.orders", QoS: 1, PublisherAtSite: true,
			Delivery: lab.TopicKey{Protocol: "nats", Message: "MSG", Topic: "plant.line-3.orders"},
			Ack:      lab.TopicKey{Protocol: "nats", Message: "PUB", Topic: "$JS.ACK." + pubsub.Stream},
			Typical:  8.4,
		},
	)
}

func TestRedis(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartRedis()
	l.Compare(
		lab.Trial{
			Protocol: "redis", Topic: "plant:line-3:state",
			Delivery: lab.TopicKey{Protocol: "redis", Message: "message", Topic: "plant:line-3:state"},
			Typical:  2.4,
		},
		lab.Trial{
			Protocol: "redis", Topic: "plant:line-3:orders", PublisherAtSite: true,
			Delivery: lab.TopicKey{Protocol: "redis", Message: "message", Topic: "plant:line-3:orders"},
			Typical:  4.1,
		},
	)
}
