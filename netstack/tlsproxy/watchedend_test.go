package tlsproxy

import (
	"testing"

	"sheaf/netstack/internal/relay"
)

type flushCounter struct {
	relay.Stream
	flushes int
}

func (c *flushCounter) Flush() { c.flushes++ }

func TestClientIsFlushedBehindAWatcherWithoutFlush(t *testing.T) {
	i := Interception{Watch: func(client relay.Stream, _ bool) relay.Stream { return struct{ relay.Stream }{client} }}
	client := new(flushCounter)
	i.clientEnd(client, false).Flush()
	if client.flushes != 1 {
		t.Errorf("the client has been flushed %d times", client.flushes)
	}
}
