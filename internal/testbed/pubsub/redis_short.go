//go:build short

package pubsub

import (
	"errors"
	"iter"
)

// ErrNoRedis is the answer of every Redis client in `make test`, which does not compile go-redis.
var ErrNoRedis = errors.New("the build tag short leaves out go-redis")

type redisDriver struct{}

func (redisDriver) Subscribe(Caller, string, func([]byte)) error { return ErrNoRedis }

func (redisDriver) Publish(Caller, string, iter.Seq[[]byte]) error { return ErrNoRedis }
