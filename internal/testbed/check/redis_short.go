//go:build short

package check

import "sheaf/internal/testbed/pubsub"

func openRedis(connection) (session, error) { return nil, pubsub.ErrNoRedis }
