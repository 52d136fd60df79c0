//go:build linux

package e2e

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/pubsub"
)

// Clients without TLS reach a real broker that init knows only by its URL.
func TestBrokerURLs(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, test := range []struct {
		protocol, scheme string
		usesTLS          bool
	}{
		{"nats", "nats", false},
		{"nats", "nats", true},
		{"nats", "tls", true},
		{"amqp", "amqp", false},
		{"amqp", "amqps", true},
	} {
		name, flags := test.scheme, ""
		if test.usesTLS {
			name, flags = name+"-encrypted", " --broker-ca /run/ca.crt"
		}
		t.Run(name, func(t *testing.T) {
			l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4})
			startNamedBroker(l, test.protocol, test.usesTLS)
			l.Hub.Enrol("sheaf init --metered --endpoint 192.0.2.2 --broker " + test.scheme + "://broker.test" + flags)
			l.Hub.StartGateway("sheaf up")
			l.Hub.Enrol("sheaf invite plant")
			l.Plant.Enrol("sheaf join TOKEN")
			l.Plant.StartGateway("sheaf up")
			l.Plant.AwaitSplit("plant")

			protocol, received := pubsub.Protocols[test.protocol], make(chan string, 1)
			device := pubsub.Caller{
				Broker: netip.AddrPortFrom(netip.MustParseAddr("10.99.0.1"), protocol.Port),
				Dial:   l.Plant.Dial(netip.MustParseAddr("10.99.0.2")),
				Lost:   func(error) {},
			}
			l.OrFatal(protocol.Subscribe(device, "plant.state", func(body []byte) { received <- string(body) }))
			l.OrFatal(protocol.Publish(device, "plant.state", slices.Values([][]byte{[]byte("hello")})))
			select {
			case got := <-received:
				if got != "hello" {
					t.Errorf("the subscriber received %q", got)
				}
			case <-time.After(lab.HangGuard):
				t.Fatal("the message did not arrive")
			}
			l.Hub.WantOutput("sheaf doctor", "ok +upstream.*exit 0")
		})
	}
}

// startNamedBroker starts nats-server or RabbitMQ in the hub's LAN. The hub knows it as broker.test, and has its CA in /run/ca.crt.
func startNamedBroker(l *deployment.Lab, protocol string, usesTLS bool) {
	host := &lab.Site{LAN: l.Hub.LAN.Node, Host4: netip.MustParseAddr("10.2.0.10")}
	certificate, key := certtest.Write(l.T, l.Dir, "broker", l.CA.Issue(l.T, certtest.Leaf{Hosts: []string{"broker.test"}}))
	l.Hub.Sh("echo 10.2.0.10 broker.test >>/etc/hosts && echo '" + string(certtest.PEM("CERTIFICATE", l.CA.Certificate.Raw)) + "' >/run/ca.crt")
	switch {
	case protocol == "nats" && usesTLS:
		host.StartNATS("--tls", "--tlscert", certificate, "--tlskey", key)
	case protocol == "nats":
		host.StartNATS()
	case usesTLS:
		host.StartRabbitMQ("listeners.ssl.1 = 10.2.0.10:5671", "ssl_options.certfile = "+certificate, "ssl_options.keyfile = "+key)
		host.LAN.AwaitListening(":5671")
	default:
		host.StartRabbitMQ()
	}
}
