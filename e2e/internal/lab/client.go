//go:build linux

package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/mqttclient"
)

// An MQTTClient is a Paho client that records what it receives. It does not reconnect.
type MQTTClient struct {
	mqtt.Client
	T     *testing.T
	Local net.Addr // Local is the client's end of its connection.

	mu       sync.Mutex
	payloads []string
}

// ConnectMQTT connects a client from an address of the node. The function adjust may be nil.
func (n *Node) ConnectMQTT(
	id string, from netip.Addr, broker netip.AddrPort, adjust func(*mqtt.ClientOptions),
) *MQTTClient {
	n.Lab.T.Helper()
	c := &MQTTClient{T: n.Lab.T}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := n.Dial(from)(ctx, network, address)
		if err == nil {
			c.Local = conn.LocalAddr()
		}
		return conn, err
	}
	// Without a version, Paho would hide a failure by trying again with MQTT 3.1.
	o := mqttclient.Options("tcp://"+broker.String(), dial, id).SetProtocolVersion(4)
	if adjust != nil {
		adjust(o)
	}
	var err error
	c.Client, err = mqttclient.Connect(o)
	n.Lab.OrFatal(err)
	c.T.Cleanup(func() { c.Disconnect(0) })
	return c
}

// Record is the message handler that keeps payloads for Take and Want.
func (c *MQTTClient) Record(_ mqtt.Client, m mqtt.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.payloads = append(c.payloads, string(m.Payload()))
}

// SubscribeTo subscribes to a filter, waits for the SUBACK, and records the messages.
func (c *MQTTClient) SubscribeTo(filter string) {
	c.T.Helper()
	c.SubscribeFunc(filter, 2, c.Record)
}

// SubscribeFunc subscribes to a filter, waits for the SUBACK, and passes the messages to handle.
func (c *MQTTClient) SubscribeFunc(filter string, qos byte, handle mqtt.MessageHandler) {
	c.T.Helper()
	if err := mqttclient.Wait(c.Subscribe(filter, qos, handle), HangGuard); err != nil {
		c.T.Fatal(err)
	}
}

// Send sends the payloads, and then waits until they are written or, above QoS 0, acknowledged.
func (c *MQTTClient) Send(topic string, qos byte, payloads ...string) {
	c.T.Helper()
	var tokens []mqtt.Token
	for _, payload := range payloads {
		tokens = append(tokens, c.Publish(topic, qos, false, payload))
	}
	for _, token := range tokens {
		if err := mqttclient.Wait(token, HangGuard); err != nil {
			c.T.Fatalf("%s at QoS %d: %v", topic, qos, err)
		}
	}
}

// Take returns the payloads that have arrived since the last call.
func (c *MQTTClient) Take() (payloads []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	payloads = c.payloads
	c.payloads = nil
	return payloads
}

// TakeAtLeast waits up to limit until [MQTTClient.Take] has yielded n payloads, and returns all of them.
func (c *MQTTClient) TakeAtLeast(n int, limit time.Duration) (payloads []string) {
	c.T.Helper()
	Eventually(c.T, limit, func() string {
		payloads = append(payloads, c.Take()...)
		latest := payloads[max(0, len(payloads)-10):]
		return MissingUnless(len(payloads) >= n, fmt.Sprintf("%d of %d messages have arrived, ending with %q",
			len(payloads), n, latest))
	})
	return payloads
}

// Want checks that exactly these payloads arrive next.
func (c *MQTTClient) Want(payloads ...string) {
	c.T.Helper()
	if got := c.TakeAtLeast(len(payloads), HangGuard); !slices.Equal(got, payloads) {
		c.T.Errorf("got %q, want %q", got, payloads)
	}
}

// WantClosed waits until the client has lost its connection.
func (c *MQTTClient) WantClosed() {
	c.T.Helper()
	Eventually(c.T, HangGuard, func() string {
		return MissingUnless(!c.IsConnectionOpen(), "the client is still connected")
	})
}

// Numbered returns n distinct payloads.
func Numbered(name string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, fmt.Sprintf(`{"name":%q,"sequence":%d}`, name, i))
	}
	return payloads
}

// MosquittoSub starts mosquitto_sub on the node, and waits for its SUBACK.
func (n *Node) MosquittoSub(args ...string) *Process {
	n.Lab.T.Helper()
	p := Launch(n.Lab.T, "mosquitto_sub",
		n.Command("stdbuf", append([]string{"-oL", "mosquitto_sub", "-d"}, args...)...))
	p.AwaitOutput("SUBACK")
	return p
}

// MosquittoRoundTrip sends messages from mosquitto_pub to mosquitto_sub, which both run on the node
// with the given arguments. That takes two connections.
func (n *Node) MosquittoRoundTrip(args ...string) {
	t := n.Lab.T
	t.Helper()
	want := Numbered(strings.Join(args, " "), 10)
	args = append([]string{"-t", "round/trip"}, args...)
	sub := n.MosquittoSub(append([]string{"-C", fmt.Sprint(len(want)), "-W", "60"}, args...)...)
	pub := n.Command("mosquitto_pub", append([]string{"-l"}, args...)...)
	pub.Stdin = strings.NewReader(strings.Join(want, "\n") + "\n")
	if out, err := RunFor(pub, HangGuard); err != nil {
		t.Fatalf("mosquitto_pub %q: %v\n%s", args, err, out)
	}
	<-sub.Done
	got := slices.DeleteFunc(strings.Split(sub.Log.String(), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "{")
	})
	if sub.Err != nil || !slices.Equal(got, want) {
		t.Errorf("mosquitto_sub %q: %v, got %q", args, sub.Err, got)
	}
}
