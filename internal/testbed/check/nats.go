package check

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"sheaf/internal/testbed/pubsub"
)

// never effectively disables a timeout that a library requires.
const never = 24 * time.Hour

// A natsSession uses core NATS, which neither stores nor acknowledges messages.
type natsSession struct {
	connection
	conn *nats.Conn
}

func connectNATS(c connection) (natsSession, error) {
	conn, err := pubsub.ConnectNATS(c.Caller, nats.UserInfo(c.run.config.User, c.run.config.Password),
		nats.PingInterval(never), nats.FlusherTimeout(never))
	return natsSession{c, conn}, err
}

func openNATS(c connection) (session, error) { return connectNATS(c) }

func (s natsSession) subscribe(context.Context) error {
	if _, err := s.conn.Subscribe(s.run.topic, func(m *nats.Msg) { s.deliver(m.Data, "") }); err != nil {
		return err
	}
	return s.conn.FlushTimeout(connectTimeout)
}

func (s natsSession) publish(_ context.Context, body []byte) error {
	return s.conn.Publish(s.run.topic, body)
}

func (s natsSession) discard(context.Context) error { return nil }

func (s natsSession) close() { s.conn.Close() }

// A jetStreamSession uses a stream with file storage. A subscriber acknowledges
// each message. On each connection it creates a consumer that starts after the
// last delivery.
type jetStreamSession struct {
	natsSession
	js        jetstream.JetStream
	consuming sync.WaitGroup
}

func openJetStream(c connection) (session, error) {
	s, err := connectNATS(c)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(s.conn, jetstream.WithDefaultTimeout(never))
	return &jetStreamSession{natsSession: s, js: js}, err
}

func (s *jetStreamSession) subscribe(ctx context.Context) error {
	stream, err := s.js.Stream(ctx, s.run.topic)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		stream, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: s.run.topic})
	}
	if err != nil {
		return err
	}
	last, _ := strconv.ParseUint(s.position(), 10, 64) // This is 0 before the first delivery.
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: last + 1,
		AckPolicy: jetstream.AckExplicitPolicy, AckWait: never, InactiveThreshold: never,
	})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.WithMessagesErrOnMissingHeartbeat(false))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, messages.Stop)
	s.consuming.Go(func() { s.fail(s.consume(messages)) })
	return nil
}

func (s *jetStreamSession) consume(messages jetstream.MessagesContext) error {
	for {
		m, err := messages.Next()
		if err != nil {
			return err
		}
		meta, err := m.Metadata()
		if err != nil {
			return err
		}
		s.deliver(m.Data(), strconv.FormatUint(meta.Sequence.Stream, 10))
		if err := m.Ack(); err != nil {
			return err
		}
	}
}

func (s *jetStreamSession) publish(ctx context.Context, body []byte) error {
	_, err := s.js.Publish(ctx, s.run.topic, body)
	return err
}

// discard deletes the stream if this subscriber created it.
func (s *jetStreamSession) discard(ctx context.Context) error {
	if s.client != s.run.subscribers[0] {
		return nil
	}
	return s.js.DeleteStream(ctx, s.run.topic)
}

func (s *jetStreamSession) close() {
	s.conn.Close()
	s.consuming.Wait()
}
