package check

import (
	"context"
	"fmt"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/mqttclient"
)

// An mqttSession is persistent for a subscriber, and clean for a publisher.
type mqttSession struct {
	connection
	paho mqtt.Client
	qos  byte
}

func openMQTT(qos byte) func(connection) (session, error) {
	return func(c connection) (_ session, err error) {
		s := &mqttSession{connection: c, qos: qos}
		s.paho, err = mqttclient.Connect(c.MQTTOptions().
			SetProtocolVersion(4).SetKeepAlive(0).SetCleanSession(!c.resume).
			SetUsername(c.run.config.User).SetPassword(c.run.config.Password).
			SetConnectionLostHandler(func(_ mqtt.Client, err error) { c.fail(err) }).
			SetDefaultPublishHandler(s.onMessage)) // Queued messages arrive before the SUBACK.
		return s, err
	}
}

// onMessage records a delivery. It drops QoS 2 retransmissions by packet
// identifier (MQTT 3.1.1 section 4.3.3), because paho leaves that to the
// application.
func (s *mqttSession) onMessage(_ mqtt.Client, m mqtt.Message) {
	if m.Qos() == 2 {
		hash := NewEvent(m.Payload()).Hash
		s.mu.Lock()
		again := m.Duplicate() && s.ids[m.MessageID()] == hash
		s.ids[m.MessageID()] = hash
		s.mu.Unlock()
		if again {
			return
		}
	}
	s.deliver(m.Payload(), "")
}

func (s *mqttSession) subscribe(ctx context.Context) error {
	t := s.paho.Subscribe(s.run.topic, s.qos, nil)
	if err := mqttclient.Await(ctx, t); err != nil {
		return err
	}
	if code := t.(*mqtt.SubscribeToken).Result()[s.run.topic]; code != s.qos {
		return fmt.Errorf("the broker answers %#x to a subscription with QoS %d", code, s.qos)
	}
	return nil
}

func (s *mqttSession) publish(ctx context.Context, body []byte) error {
	return mqttclient.Await(ctx, s.paho.Publish(s.run.topic, s.qos, false, body))
}

// discard has nothing left to do: a clean session has replaced the persistent one.
func (s *mqttSession) discard(context.Context) error { return nil }

func (s *mqttSession) close() { s.paho.Disconnect(100) }
