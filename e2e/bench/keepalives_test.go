//go:build linux

package bench

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
	"sheaf/internal/testbed/pubsub"
)

// unencryptedPorts has the port without TLS of each of siteProtocols that the test covers.
var unencryptedPorts = map[string]uint16{"websocket": 9001, "amqp": 5672, "stomp": 61613, "nats": 4222}

// The gateways stand in for the keepalives of real clients and brokers, and the connections still carry messages
// afterwards. The simulator covers the full build with a TUN interface, and has neither of these set-ups.
func TestKeepalivesOfOtherProtocols(t *testing.T) {
	lab.Require(t)
	slim := lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	t.Run("slim build", func(t *testing.T) {
		lab.Parallel(t)
		l := lab.New(t, 2).Split(lab.TunnelOptions{Program: slim}, "")
		wantRepeatedKeepalives(l, l.Clients().LAN.Dial(l.Clients().Host4), l.Broker().Host4)
	})
	t.Run("userspace mode", func(t *testing.T) {
		lab.Parallel(t)
		l := lab.New(t, 2)
		loopback := netip.MustParseAddr("127.0.0.1")
		var forwards strings.Builder
		fmt.Fprintf(&forwards, "address = \"%v/32\"\n", l.Clients().Tunnel4)
		for _, port := range unencryptedPorts {
			fmt.Fprintf(&forwards, "[[forward]]\nfrom = \"tcp:%v:%d\"\nto = \"%v:%[2]d\"\n", loopback, port, l.Broker().Host4)
		}
		split := l.Split(lab.TunnelOptions{Ports: map[*lab.Site]string{
			l.Clients(): forwards.String(),
			l.Broker():  fmt.Sprintf("[terminate]\nprefixes = [%q]\n", l.Broker().Net4),
		}}, "")
		wantRepeatedKeepalives(split, l.Clients().Router.Dial(loopback), loopback)
	})
}

// wantRepeatedKeepalives starts the brokers, and tries one protocol after another, so that the gateways' counters
// belong to one connection.
func wantRepeatedKeepalives(l *lab.SplitLab, dial pubsub.DialFunc, server netip.Addr) {
	// go-stomp beats 5 s sooner than it has promised, and the gateways repeat nothing more often than once a second.
	const keepalive, repeats = 8 * time.Second, 3
	broker := l.Broker()
	l.RequireProgram("nats-server", "nats-server")
	lab.Launch(l.T, "nats-server", broker.LAN.Command("nats-server"))
	broker.StartMosquitto(fmt.Sprint("listener ", unencryptedPorts["websocket"]), "protocol websockets", "socket_domain ipv4")
	broker.StartRabbitMQ()

	for _, p := range siteProtocols {
		port, ok := unencryptedPorts[p.name]
		if !ok {
			continue
		}
		broker.LAN.AwaitListening(fmt.Sprint(":", port))
		var tracker lab.Tracker[string]
		lost := func(err error) { tracker.Faultf("the connection was lost: %v", err) }
		caller := pubsub.Caller{Broker: netip.AddrPortFrom(server, port), Dial: dial, Name: "device", Lost: lost}
		client, err := p.connect(siteLogin{caller, keepalive, tracker.Arrived})
		l.OrFatal(err)
		l.OrFatal(client.subscribe("plant/#", 1))

		taken, repeated := l.Site.SplitStatus().PingsAnswered, l.Hub.SplitStatus().PingsSent
		for n := range uint64(repeats) {
			l.Site.AwaitSplit(p.title+": a keepalive that ends at the site", func(s status.Split) bool { return s.PingsAnswered > taken+n })
			l.Hub.AwaitSplit(p.title+": a keepalive from the hub", func(s status.Split) bool { return s.PingsSent > repeated+n })
		}

		const topic = "plant/state"
		body := []byte("running\n\nPING\r\n")
		tracker.Sent(body, topic)
		l.OrFatal(client.publish(topic, 1, body)())
		lab.Eventually(l.T, lab.HangGuard, tracker.Missing)
		if problems := tracker.Problems(); len(problems) > 0 {
			l.T.Errorf("%s: got %q, want a lasting connection and one message", p.title, problems)
		}
		client.close()
		l.WantReleased()
	}
}
