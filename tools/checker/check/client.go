package check

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"sheaf/internal/testbed/pubsub"
)

// A client is a publisher or a subscriber, over all its connections.
type client struct {
	run    *Run
	caller pubsub.Caller

	mu     sync.Mutex
	log    Log
	cursor string            // in a stream: the last entry that was delivered
	ids    map[uint16]uint64 // of MQTT's QoS 2: what was delivered last under a packet identifier
}

// A connection is one of a client's.
type connection struct {
	*client
	pubsub.Caller             // whose Dial makes this connection
	resume        bool        // the broker is to keep the session beyond it
	fail          func(error) // ends it
}

// connect opens a session and has use work with it, under a context that ends with the
// connection, and returns why it is over.
func (c *client) connect(ctx context.Context, resume bool, use func(context.Context, session) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	k := connection{c, c.caller, resume, fail}
	k.Dial = func(_ context.Context, network, address string) (net.Conn, error) {
		limited, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		conn, err := c.caller.Dial(limited, network, address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		return &watched{conn, fail}, nil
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

// A watched connection tells when it breaks, which a library may keep to itself.
type watched struct {
	net.Conn
	fail func(error)
}

func (w *watched) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if err != nil {
		w.fail(err)
	}
	return n, err
}

// redial is the pause before a client connects anew.
const redial = 200 * time.Millisecond

// persist connects again and again, until ctx ends. It sends how the
// first attempt went, and gives up if that failed. Work lasts as long as its connection.
func (c *client) persist(ctx context.Context, subscriber bool, first chan<- error, work func(context.Context, session) error) {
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
			c.note(func(l *Log) { l.Breaks = append(l.Breaks, err.Error()) })
		}
	}
}

// note changes the log.
func (c *client) note(change func(*Log)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.log)
}

// deliver notes a body, borrowed for the call, and its place if it is from a stream.
func (c *client) deliver(body []byte, cursor string) {
	c.note(func(l *Log) { l.Events, c.cursor = append(l.Events, NewEvent(body)), cursor })
}

// position returns the place in a stream of the last delivery, "" before the first.
func (c *client) position() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cursor
}

// logs returns the clients' logs as they are now.
func logs(clients []*client) []Log {
	all := make([]Log, len(clients))
	for i, c := range clients {
		c.note(func(l *Log) {
			all[i] = Log{l.Name, slices.Clip(l.Events), slices.Clone(l.InDoubt), slices.Clip(l.Breaks)}
		})
	}
	return all
}
