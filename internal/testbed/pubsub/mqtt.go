package pubsub

import (
	"fmt"
	"iter"
	"net"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/mqttclient"
)

// mqttDriver drives paho, over TCP or a WebSocket.
type mqttDriver struct {
	url string // with %s for the broker's address and port
}

func (d mqttDriver) options(c Caller) *mqtt.ClientOptions {
	if c.Dial == nil { // Users of this package need no dialer for a WebSocket.
		c.Dial = new(net.Dialer).DialContext
	}
	return mqttclient.Options(fmt.Sprintf(d.url, c.Broker), c.dial, c.Name)
}

func (d mqttDriver) Subscribe(c Caller, topic string, got func(body []byte)) error {
	client, err := mqttclient.Connect(d.options(c).SetConnectionLostHandler(func(_ mqtt.Client, err error) {
		c.Lost(err)
	}))
	if err != nil {
		return err
	}
	token := client.Subscribe(topic, c.QoS, func(_ mqtt.Client, m mqtt.Message) { got(m.Payload()) })
	if err := mqttclient.Wait(token, 30*time.Second); err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	}
	return nil
}

func (d mqttDriver) Publish(c Caller, topic string, bodies iter.Seq[[]byte]) error {
	client, err := mqttclient.Connect(d.options(c))
	if err != nil {
		return err
	}
	defer client.Disconnect(250)
	for body := range bodies {
		t := client.Publish(topic, c.QoS, false, body)
		if c.QoS > 0 && !t.WaitTimeout(10*time.Second) {
			return fmt.Errorf("%s: no acknowledgement in 10 s", c.Name)
		}
	}
	return nil
}

// MQTTOptions returns the options of an MQTT client that connects over TCP, with TLS if c has it.
func (c Caller) MQTTOptions() *mqtt.ClientOptions {
	return mqttclient.Options("tcp://"+c.Broker.String(), c.dial, c.Name)
}
