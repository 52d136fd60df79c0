package check

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"sheaf/internal/testbed/pubsub"
)

// A client is a publisher or a subscriber. Its state survives reconnects.
type client struct {
	run    *Run
	caller pubsub.Caller

	mu     sync.Mutex
	log    Log
	cursor string            // cursor is the stream position of the last delivery.
	ids    map[uint16]uint64 // ids maps MQTT QoS 2 packet identifiers to the hash last delivered.
}

// A connection is one connection from a client to the broker.
type connection struct {
	*client
	pubsub.Caller             // Caller dials this connection.
	resume        bool        // resume asks the broker for a persistent session.
	fail          func(error) // fail closes the connection and records the cause.
}

// connect opens a session and calls use with a context that ends with the
// connection. If use fails, connect returns the first cause of the failure.
func (c *client) connect(ctx context.Context, resume bool, use func(context.Context, session) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	k := connection{c, c.caller, resume, fail}
	k.Dial = func(_ context.Context, network, address string) (net.Conn, error) {
		limited, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		conn, err := c.caller.Dial(limited, network, address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		return &watchedConn{conn, fail}, nil
	}
	s, err := c.run.protocol.open(k)
	if err != nil {
		return err
	}
	defer s.close()
	if err := use(ctx, s); err != nil {
		fail(err)
		return context.Cause(ctx)
	}
	return nil
}

// A watchedConn reports read errors, which a client library might hide.
type watchedConn struct {
	net.Conn
	fail func(error)
}

func (w *watchedConn) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if err != nil {
		w.fail(err)
	}
	return n, err
}

// redial is the delay before a client reconnects.
const redial = 200 * time.Millisecond

// stayConnected runs work on a connection, and reconnects until ctx ends. It
// sends the result of the first attempt to first, and gives up if that attempt
// failed.
func (c *client) stayConnected(
	ctx context.Context, subscriber bool, first chan<- error, work func(context.Context, session) error,
) {
	for ; ; time.Sleep(redial) {
		up := false
		err := c.connect(ctx, subscriber, func(ctx context.Context, s session) error {
			if subscriber {
				if err := s.subscribe(ctx); err != nil {
					return err
				}
			}
			up = true
			if first != nil {
				first <- nil
				first = nil
			}
			return work(ctx, s)
		})
		switch {
		case first != nil:
			first <- err
			return
		case ctx.Err() != nil:
			return
		case up:
			c.updateLog(func(l *Log) { l.Breaks = append(l.Breaks, err.Error()) })
		}
	}
}

// updateLog calls change with the client's lock held.
func (c *client) updateLog(change func(*Log)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.log)
}

// deliver records a received message and its stream position, if any. The body
// is borrowed for the call.
func (c *client) deliver(body []byte, cursor string) {
	c.updateLog(func(l *Log) {
		l.Events = append(l.Events, NewEvent(body))
		c.cursor = cursor
	})
}

// position returns the stream position of the last delivery, or "" before the
// first.
func (c *client) position() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cursor
}

// logs returns the clients' logs as they are now.
func logs(clients []*client) []Log {
	all := make([]Log, len(clients))
	for i, c := range clients {
		c.updateLog(func(l *Log) {
			all[i] = Log{l.Name, slices.Clip(l.Events), slices.Clone(l.InDoubt), slices.Clip(l.Breaks)}
		})
	}
	return all
}
