package check

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"sheaf/internal/testbed/pubsub"
)

// An amqpSession gives each subscriber a durable queue and acknowledges every
// delivery. Publishers send persistent messages and wait for confirms.
type amqpSession struct {
	connection
	conn      *amqp.Connection
	channel   *amqp.Channel
	consuming sync.WaitGroup
}

func openAMQP(c connection) (_ session, err error) {
	s := &amqpSession{connection: c}
	s.conn, err = amqp.DialConfig("amqp://"+c.Broker.String()+"/", amqp.Config{
		Dial: func(_, _ string) (net.Conn, error) { return c.Connect() },
		SASL: []amqp.Authentication{&amqp.PlainAuth{
			Username: cmp.Or(c.run.config.User, "guest"),
			Password: cmp.Or(c.run.config.Password, "guest"),
		}},
		// The broker's heartbeat interval applies if it is shorter.
		Heartbeat: time.Hour,
	})
	if err != nil {
		return nil, err
	}
	if s.channel, err = s.conn.Channel(); err != nil {
		return nil, err
	}
	return s, s.channel.Confirm(false)
}

func (s *amqpSession) subscribe(context.Context) error {
	if _, err := s.channel.QueueDeclare(s.Name, true, false, false, false, nil); err != nil {
		return err
	}
	if err := s.channel.QueueBind(s.Name, s.run.topic, pubsub.Exchange, false, nil); err != nil {
		return err
	}
	// An exclusive consumer is accepted only after the previous one is gone and
	// its unacknowledged messages have been requeued.
	messages, err := s.channel.Consume(s.Name, "", false, true, false, false, nil)
	if err != nil {
		return err
	}
	s.consuming.Go(func() {
		for m := range messages {
			s.deliver(m.Body, "")
			if err := m.Ack(false); err != nil {
				s.fail(err)
			}
		}
		s.fail(amqp.ErrClosed)
	})
	return nil
}

func (s *amqpSession) publish(ctx context.Context, body []byte) error {
	confirm, err := s.channel.PublishWithDeferredConfirm(pubsub.Exchange, s.run.topic, false, false,
		amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent, Body: body})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return cmp.Or(err, errors.New("not confirmed"))
	}
	return nil
}

func (s *amqpSession) discard(context.Context) error {
	_, err := s.channel.QueueDelete(s.Name, false, false, false)
	return err
}

func (s *amqpSession) close() {
	s.conn.Close()
	s.consuming.Wait()
}
