package e2e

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

	"sheaf/engine/status"
	"sheaf/internal/testbed/mqttclient"
)

// cellularLink is the WAN of the split mode tests.
var cellularLink = wire{Delay: 30 * time.Millisecond, Loss: 0.02, Rate: 4_000_000, Backlog: 200 * time.Millisecond}

// A splitLab is a lab with two gateways in split mode, joined by cellularLink.
type splitLab struct {
	*lab
	site, hub *gateway
}

// split starts both gateways with the given keys in their [split] tables, and waits until they
// have agreed on split mode.
func (l *lab) split(o tunnelOptions, keys string) *splitLab {
	l.t.Helper()
	tables := map[*site]string{}
	for _, s := range l.sites {
		tables[s] = o.tables[s] + "[split]\n" + keys + "\n"
	}
	o.tables = tables
	l.t.Cleanup(l.relay(cellularLink))
	gateways := l.tunnel(o)
	s := &splitLab{l, gateways[0], gateways[1]}
	s.awaitActive()
	return s
}

// splitStatus returns what the gateway reports about split mode with its only peer.
func (g *gateway) splitStatus() status.Split {
	g.t.Helper()
	s := g.mustStatus().Peers[0].Split
	if s == nil {
		g.t.Fatalf("%s: the status has no split mode", g.name)
	}
	return *s
}

// awaitSplit waits until the gateway's status of split mode satisfies ok.
func (g *gateway) awaitSplit(want string, ok func(status.Split) bool) {
	g.t.Helper()
	eventually(g.t, hangGuard, func() string {
		s := g.splitStatus()
		return missingUnless(ok(s), fmt.Sprintf("%s: want %s, got %+v", g.name, want, s))
	})
}

// awaitBoth is awaitSplit for both gateways.
func (l *splitLab) awaitBoth(want string, ok func(status.Split) bool) {
	l.t.Helper()
	l.site.awaitSplit(want, ok)
	l.hub.awaitSplit(want, ok)
}

func (l *splitLab) awaitActive() {
	l.t.Helper()
	l.awaitBoth("split mode", func(s status.Split) bool { return s.Active })
}

// wantOpened checks that both gateways have split exactly n connections since they started.
func (l *splitLab) wantOpened(n int) {
	l.t.Helper()
	l.awaitBoth(fmt.Sprint(n, " connections opened"), func(s status.Split) bool { return s.Opened == uint64(n) && s.Overflowed == 0 })
}

// wantReleased checks that both gateways have let go of all connections and their memory.
func (l *splitLab) wantReleased() {
	l.t.Helper()
	l.awaitBoth("no connections", func(s status.Split) bool { return s.Connections == 0 && s.LocalKeepalives == 0 && s.Reserved == 0 })
}

// A pahoClient is a Paho client that records what it receives. It does not reconnect.
type pahoClient struct {
	mqtt.Client
	t     *testing.T
	local net.Addr // local is the client's end of its connection.

	mu       sync.Mutex
	payloads []string
}

// paho connects a client from an address of the node. The function adjust may be nil.
func (n *node) paho(id string, from netip.Addr, broker netip.AddrPort, adjust func(*mqtt.ClientOptions)) *pahoClient {
	n.lab.t.Helper()
	c := &pahoClient{t: n.lab.t}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := n.dial(from)(ctx, network, address)
		if err == nil {
			c.local = conn.LocalAddr()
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
	n.lab.orFatal(err)
	c.t.Cleanup(func() { c.Disconnect(0) })
	return c
}

// device connects a client at the site, whose connection crosses the link.
func (l *splitLab) device(id string, adjust func(*mqtt.ClientOptions)) *pahoClient {
	l.t.Helper()
	return l.clients().lan.paho(id, l.clients().host(5), l.brokerAddress(), adjust)
}

// observer subscribes beside the broker, so its connection does not cross the link.
func (l *splitLab) observer(filter string) *pahoClient {
	l.t.Helper()
	c := l.broker().lan.paho("", l.broker().host4, l.brokerAddress(), nil)
	c.subscribe(filter)
	return c
}

func (c *pahoClient) record(_ mqtt.Client, m mqtt.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.payloads = append(c.payloads, string(m.Payload()))
}

func (c *pahoClient) subscribe(filter string) {
	c.t.Helper()
	if err := mqttclient.Wait(c.Subscribe(filter, 2, c.record), hangGuard); err != nil {
		c.t.Fatal(err)
	}
}

// publish sends the payloads, and then waits until they are written or, above QoS 0, acknowledged.
func (c *pahoClient) publish(topic string, qos byte, payloads ...string) {
	c.t.Helper()
	var tokens []mqtt.Token
	for _, payload := range payloads {
		tokens = append(tokens, c.Publish(topic, qos, false, payload))
	}
	for _, token := range tokens {
		if err := mqttclient.Wait(token, hangGuard); err != nil {
			c.t.Fatalf("%s at QoS %d: %v", topic, qos, err)
		}
	}
}

// take returns the payloads that have arrived since the last call.
func (c *pahoClient) take() (payloads []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	payloads, c.payloads = c.payloads, nil
	return payloads
}

// want checks that exactly these payloads arrive next.
func (c *pahoClient) want(payloads ...string) {
	c.t.Helper()
	var got []string
	eventually(c.t, hangGuard, func() string {
		got = append(got, c.take()...)
		return missingUnless(len(got) >= len(payloads), fmt.Sprintf("got %q, want %q", got, payloads))
	})
	if !slices.Equal(got, payloads) {
		c.t.Errorf("got %q, want %q", got, payloads)
	}
}

// wantClosed waits until the client has lost its connection.
func (c *pahoClient) wantClosed() {
	c.t.Helper()
	eventually(c.t, hangGuard, func() string { return missingUnless(!c.IsConnectionOpen(), "the client is still connected") })
}

// numbered returns n distinct payloads.
func numbered(name string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, fmt.Sprintf(`{"name":%q,"sequence":%d}`, name, i))
	}
	return payloads
}

// mosquittoSub starts mosquitto_sub on the node, and waits for its SUBACK.
func (n *node) mosquittoSub(args ...string) *process {
	n.lab.t.Helper()
	p := launch(n.lab.t, "mosquitto_sub", n.command("stdbuf", append([]string{"-oL", "mosquitto_sub", "-d"}, args...)...))
	p.awaitOutput("SUBACK", 1)
	return p
}

// awaitOutput waits until the process has printed the text n times.
func (p *process) awaitOutput(text string, n int) {
	p.t.Helper()
	eventually(p.t, hangGuard, func() string {
		return missingUnless(strings.Count(p.log.String(), text) >= n, fmt.Sprintf("%s has not printed %q %d times", p.name, text, n))
	})
}

// mosquittoRoundTrip sends messages from mosquitto_pub to mosquitto_sub, which both run on the node
// with the given arguments. That takes two connections.
func (n *node) mosquittoRoundTrip(args ...string) {
	t := n.lab.t
	t.Helper()
	want := numbered(strings.Join(args, " "), 10)
	args = append([]string{"-t", "round/trip"}, args...)
	sub := n.mosquittoSub(append([]string{"-C", fmt.Sprint(len(want)), "-W", "60"}, args...)...)
	pub := n.command("mosquitto_pub", append([]string{"-l"}, args...)...)
	pub.Stdin = strings.NewReader(strings.Join(want, "\n") + "\n")
	if out, err := runFor(pub, hangGuard); err != nil {
		t.Fatalf("mosquitto_pub %q: %v\n%s", args, err, out)
	}
	<-sub.done
	got := slices.DeleteFunc(strings.Split(sub.log.String(), "\n"), func(line string) bool { return !strings.HasPrefix(line, "{") })
	if sub.err != nil || !slices.Equal(got, want) {
		t.Errorf("mosquitto_sub %q: %v, got %q", args, sub.err, got)
	}
}
