//go:build short

package record

import "errors"

// errLeftOut is no [ErrNoBroker], so that a test of `make test` that needs these brokers fails instead of skipping.
var errLeftOut = errors.New("the build tag short leaves out nats-server and miniredis")

func startNATS() (*broker, error) { return nil, errLeftOut }

func startSecureNATS(*authority) (*broker, error) { return nil, errLeftOut }

func startRedis() (*broker, error) { return nil, errLeftOut }
