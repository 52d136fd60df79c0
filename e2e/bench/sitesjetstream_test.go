//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/internal/testbed/pubsub"
)

// jetStreamProtocol has no limit for idle devices, because a consumer's heartbeats and pull requests are
// ordinary messages, which cross the link.
var jetStreamProtocol = &siteProtocol{name: "jetstream", title: "JetStream", port: 4222, startBroker: startJetStreamBroker, connect: connectJetStream}

// siteStream stores the readings and the commands of every load.
var siteStream = jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>", "spBv1.0.>", "cmd.>"}}

// startJetStreamBroker starts nats-server with JetStream, and creates siteStream.
func startJetStreamBroker(l *deployment.Lab, chain lab.Chain, port uint16) {
	startNATSWithTLS(l, chain, port, "--jetstream", "--store_dir", l.Dir)
	l.Hub.AwaitListening(fmt.Sprint(":", port))

	secure, err := (&lab.Credentials{Authority: chain.Authority}).Config("")
	l.OrFatal(err)
	secure.ServerName = deployment.HubName
	loopback := netip.MustParseAddr("127.0.0.1")
	conn, err := pubsub.ConnectNATS(pubsub.Caller{Broker: netip.AddrPortFrom(loopback, port), Dial: l.Hub.Dial(loopback), TLS: secure, Name: "admin"})
	l.OrFatal(err)
	defer conn.Close()

	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(lab.HangGuard))
	l.OrFatal(err)
	_, err = js.CreateStream(context.Background(), siteStream)
	l.OrFatal(err)
}

// A jetStreamClient uses the stream's acknowledgements and durable pull consumers in place of QoS 1.
type jetStreamClient struct {
	natsClient
	js        jetstream.JetStream
	consumers []jetstream.ConsumeContext
}

func connectJetStream(l siteLogin) (siteClient, error) {
	core, err := newNATSClient(l)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(core.conn, jetstream.WithDefaultTimeout(lab.HangGuard)) // Long windows exceed the default of 5 s.
	if err != nil {
		core.close()
		return nil, err
	}
	return &jetStreamClient{natsClient: core, js: js}, nil
}

// publish always asks for an acknowledgement, but does not wait for it at QoS 0.
func (c *jetStreamClient) publish(topic string, qos byte, body []byte) func() error {
	ack, err := c.js.PublishAsync(withDots(topic), body)
	return func() error {
		if err != nil || qos == 0 {
			return err
		}
		select {
		case <-ack.Ok():
			return nil
		case err := <-ack.Err():
			return err
		case <-time.After(lab.HangGuard):
			return errors.New("the stream did not acknowledge the message")
		}
	}
}

// subscribe consumes with the defaults of nats.go: a pull request lasts 30 s, and has a heartbeat after 15 s.
func (c *jetStreamClient) subscribe(filter string, _ byte) error {
	consumer, err := c.js.CreateConsumer(context.Background(), siteStream.Name, jetstream.ConsumerConfig{
		Durable:       fmt.Sprintf("%s-%d", c.login.Name, len(c.consumers)),
		FilterSubject: natsFilter(filter),
		AckPolicy:     jetstream.AckExplicitPolicy,
	})
	if err != nil {
		return err
	}
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		c.login.arrived(m.Data(), withSlashes(m.Subject()))
		_ = m.Ack() // The connection reports its own failure.
	})
	if err != nil {
		return err
	}
	c.consumers = append(c.consumers, consuming)
	return nil
}

func (c *jetStreamClient) close() {
	for _, consuming := range c.consumers {
		consuming.Stop()
	}
	c.natsClient.close()
}
