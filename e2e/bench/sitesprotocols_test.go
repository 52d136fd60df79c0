//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/go-stomp/stomp/v3"
	"github.com/nats-io/nats.go"
	amqp "github.com/rabbitmq/amqp091-go"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
)

// A siteProtocol is a broker and a client library that can replace MQTT over TCP in a load.
type siteProtocol struct {
	name, title string
	port        uint16  // port is where the broker on the hub accepts TLS.
	idleLimit   float64 // idleLimit is the most MB a month that idle devices may cost. Zero means no limit.
	startBroker func(l *deployment.Lab, chain lab.Chain, port uint16)
	connect     func(siteLogin) (siteClient, error)
}

// idleProtocolLimit is the idleLimit of a protocol whose keepalives stay off the link.
const idleProtocolLimit = 25

var siteProtocols = []*siteProtocol{
	{"websocket", "MQTT over WebSocket", 8084, idleProtocolLimit, startWebSocketBroker, connectWebSocket},
	{"amqp", "AMQP 0-9-1", 5671, idleProtocolLimit, startAMQPBroker, connectAMQP},
	{"stomp", "STOMP", 61614, idleProtocolLimit, startSTOMPBroker, connectSTOMP},
	{"nats", "NATS", 4222, idleProtocolLimit, startNATSBroker, connectNATS},
	jetStreamProtocol,
	relayProtocol,
}

// A siteLogin describes a client before it connects.
type siteLogin struct {
	pubsub.Caller
	keepalive time.Duration
	arrived   func(body []byte, topic string)
}

// A siteClient is a connection that is not restored when it fails. Its topics and filters are spelt as in MQTT.
type siteClient interface {
	// publish sends a message, and returns a function that waits for the acknowledgement, if there is one.
	publish(topic string, qos byte, body []byte) (wait func() error)
	subscribe(filter string, qos byte) error
	close()
}

func withDots(topic string) string    { return strings.ReplaceAll(topic, "/", ".") }
func withSlashes(topic string) string { return strings.ReplaceAll(topic, ".", "/") }

type pahoClient struct{ client mqtt.Client }

func startWebSocketBroker(l *deployment.Lab, chain lab.Chain, port uint16) {
	l.StartBrokerWith(l.Hub, chain, fmt.Sprint("listener ", port), "protocol websockets", "socket_domain ipv4", "certfile "+chain.Certificate, "keyfile "+chain.Key)
}

func connectMQTT(l siteLogin) (siteClient, error)      { return connectPaho(l, "tcp://") }
func connectWebSocket(l siteLogin) (siteClient, error) { return connectPaho(l, "ws://") }

func connectPaho(l siteLogin, scheme string) (siteClient, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return l.Connect() }
	client, err := mqttclient.Connect(mqttclient.Options(scheme+l.Broker.String(), dial, l.Name).SetProtocolVersion(4).SetKeepAlive(l.keepalive).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { l.arrived(m.Payload(), m.Topic()) }).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { l.Lost(err) }))
	return pahoClient{client}, err
}

func (c pahoClient) publish(topic string, qos byte, body []byte) func() error {
	token := c.client.Publish(topic, qos, false, body)
	return func() error { return mqttclient.Wait(token, lab.HangGuard) }
}

func (c pahoClient) subscribe(filter string, qos byte) error {
	return mqttclient.Wait(c.client.Subscribe(filter, qos, nil), lab.HangGuard)
}

func (c pahoClient) close() { c.client.Disconnect(1000) }

// An amqpClient uses publisher confirms and consumer acknowledgements in place of QoS 1.
type amqpClient struct {
	login   siteLogin
	conn    *amqp.Connection
	channel *amqp.Channel
}

func startAMQPBroker(l *deployment.Lab, chain lab.Chain, port uint16) {
	startRabbitMQWithTLS(l, chain, "listeners.ssl.1", port)
}

func startRabbitMQWithTLS(l *deployment.Lab, chain lab.Chain, listener string, port uint16) {
	l.Broker().StartRabbitMQ(fmt.Sprint(listener, " = 0.0.0.0:", port), "ssl_options.certfile = "+chain.Certificate, "ssl_options.keyfile = "+chain.Key)
}

func connectAMQP(l siteLogin) (siteClient, error) {
	config := amqp.Config{Heartbeat: l.keepalive, Dial: func(_, _ string) (net.Conn, error) { return l.Connect() }}
	conn, err := amqp.DialConfig("amqp://guest:guest@"+l.Broker.String()+"/", config)
	if err != nil {
		return nil, err
	}
	failures := conn.NotifyClose(make(chan *amqp.Error, 1))
	go func() {
		for err := range failures {
			l.Lost(err)
		}
	}()
	channel, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	return amqpClient{l, conn, channel}, channel.Confirm(false)
}

func (c amqpClient) publish(topic string, qos byte, body []byte) func() error {
	confirmation, err := c.channel.PublishWithDeferredConfirm(pubsub.Exchange, withDots(topic), false, false, amqp.Publishing{Body: body})
	return func() error {
		if err == nil && qos > 0 && !confirmation.Wait() {
			return errors.New("the message was not confirmed")
		}
		return err
	}
}

func (c amqpClient) subscribe(filter string, qos byte) error {
	queue, err := c.channel.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		return err
	}
	messages, err := c.channel.Consume(queue.Name, "", qos == 0, true, false, false, nil)
	if err != nil {
		return err
	}
	go func() {
		for m := range messages {
			c.login.arrived(m.Body, withSlashes(m.RoutingKey))
			if qos > 0 {
				_ = m.Ack(false) // The connection reports its own failure.
			}
		}
	}()
	return c.channel.QueueBind(queue.Name, withDots(filter), pubsub.Exchange, false, nil)
}

func (c amqpClient) close() { _ = c.conn.Close() }

// A stompClient uses receipts and individual acknowledgements in place of QoS 1.
type stompClient struct {
	login    siteLogin
	conn     *stomp.Conn
	isClosed atomic.Bool
}

// stompTopics begins the destinations that RabbitMQ maps to its topic exchange.
const stompTopics = "/topic/"

func startSTOMPBroker(l *deployment.Lab, chain lab.Chain, port uint16) {
	startRabbitMQWithTLS(l, chain, "stomp.listeners.ssl.1", port)
}

func connectSTOMP(l siteLogin) (siteClient, error) {
	socket, err := l.Connect()
	if err != nil {
		return nil, err
	}
	conn, err := stomp.Connect(socket, stomp.ConnOpt.Login("guest", "guest"), stomp.ConnOpt.Host("/"), stomp.ConnOpt.HeartBeat(l.keepalive, l.keepalive))
	if err != nil {
		socket.Close()
		return nil, err
	}
	return &stompClient{login: l, conn: conn}, nil
}

// publish itself waits for the receipt, because go-stomp cannot send such a message without waiting.
func (c *stompClient) publish(topic string, qos byte, body []byte) func() error {
	var err error
	if qos > 0 {
		err = c.conn.Send(stompTopics+withDots(topic), "", body, stomp.SendOpt.Receipt)
	} else {
		err = c.conn.Send(stompTopics+withDots(topic), "", body)
	}
	return func() error { return err }
}

func (c *stompClient) subscribe(filter string, qos byte) error {
	mode := stomp.AckAuto
	if qos > 0 {
		mode = stomp.AckClientIndividual
	}
	subscription, err := c.conn.Subscribe(stompTopics+withDots(filter), mode)
	if err != nil {
		return err
	}
	go c.receive(subscription)
	// The broker handles frames in order, so the receipt for this message shows that the subscription is in place.
	return c.publish("unused", 1, nil)()
}

func (c *stompClient) receive(subscription *stomp.Subscription) {
	for {
		m, err := subscription.Read()
		if err != nil {
			if !c.isClosed.Load() {
				c.login.Lost(err)
			}
			return
		}
		c.login.arrived(m.Body, withSlashes(strings.TrimPrefix(m.Destination, stompTopics)))
		if m.ShouldAck() {
			_ = c.conn.Ack(m) // The next read reports a failure.
		}
	}
}

func (c *stompClient) close() {
	c.isClosed.Store(true)
	_ = c.conn.Disconnect()
}

// A natsClient uses core NATS, which has no acknowledgements.
type natsClient struct {
	login siteLogin
	conn  *nats.Conn
}

func startNATSBroker(l *deployment.Lab, chain lab.Chain, port uint16) {
	startNATSWithTLS(l, chain, port)
}

func startNATSWithTLS(l *deployment.Lab, chain lab.Chain, port uint16, flags ...string) {
	l.RequireProgram("nats-server", "nats-server")
	l.Hub.Start(fmt.Sprintf("exec nats-server --port %d --tls --tlscert %s --tlskey %s %s", port, chain.Certificate, chain.Key, strings.Join(flags, " ")))
}

func connectNATS(l siteLogin) (siteClient, error) { return newNATSClient(l) }

func newNATSClient(l siteLogin) (natsClient, error) {
	conn, err := pubsub.ConnectNATS(l.Caller, nats.PingInterval(l.keepalive), nats.NoCallbacksAfterClientClose(),
		nats.ClosedHandler(func(conn *nats.Conn) { l.Lost(conn.LastError()) }))
	return natsClient{l, conn}, err
}

func (c natsClient) publish(topic string, _ byte, body []byte) func() error {
	err := c.conn.Publish(withDots(topic), body)
	return func() error { return err }
}

func natsFilter(filter string) string { return strings.ReplaceAll(withDots(filter), "#", ">") }

func (c natsClient) subscribe(filter string, _ byte) error {
	_, err := c.conn.Subscribe(natsFilter(filter), func(m *nats.Msg) { c.login.arrived(m.Data, withSlashes(m.Subject)) })
	return errors.Join(err, c.conn.Flush())
}

func (c natsClient) close() { c.conn.Close() }
