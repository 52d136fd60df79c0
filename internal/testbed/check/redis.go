//go:build !short

package check

import (
	"cmp"
	"context"
	"net"
	"sync"

	"github.com/redis/go-redis/v9"
)

// A redisSession uses a Redis stream. A subscriber resumes after its last
// delivery.
type redisSession struct {
	connection
	db        *redis.Client
	consuming sync.WaitGroup
}

func openRedis(c connection) (session, error) {
	conn, err := c.Connect() // Dial here, because the library would retry.
	if err != nil {
		return nil, err
	}
	db := redis.NewClient(&redis.Options{
		Addr: c.Broker.String(), Username: c.run.config.User, Password: c.run.config.Password,
		Dialer:   func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocol: 2, PoolSize: 1, MaxRetries: -1, ReadTimeout: -1, WriteTimeout: -1, ConnMaxIdleTime: -1,
	})
	if err := db.Ping(context.Background()).Err(); err != nil {
		db.Close()
		return nil, err
	}
	return &redisSession{connection: c, db: db}, nil
}

func (s *redisSession) subscribe(ctx context.Context) error {
	s.consuming.Go(func() { s.fail(s.consume(ctx)) })
	return nil
}

func (s *redisSession) consume(ctx context.Context) error {
	for {
		streams, err := s.db.XRead(ctx, &redis.XReadArgs{Streams: []string{s.run.topic, cmp.Or(s.position(), "0")}}).
			Result()
		if err != nil {
			return err
		}
		for _, stream := range streams {
			for _, m := range stream.Messages {
				body, _ := m.Values["body"].(string) // A missing body counts as corruption.
				s.deliver([]byte(body), m.ID)
			}
		}
	}
}

func (s *redisSession) publish(ctx context.Context, body []byte) error {
	return s.db.XAdd(ctx, &redis.XAddArgs{Stream: s.run.topic, Values: []any{"body", body}}).Err()
}

func (s *redisSession) discard(ctx context.Context) error { return s.db.Del(ctx, s.run.topic).Err() }

func (s *redisSession) close() {
	s.db.Close()
	s.consuming.Wait()
}
