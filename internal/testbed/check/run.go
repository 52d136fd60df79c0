package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sheaf/internal/testbed/pubsub"
)

// A Config describes the traffic of a run.
type Config struct {
	Protocol       string        // Protocol is a key of Protocols.
	Every          time.Duration // Every is the publishing interval. A slow acknowledgement extends it.
	Padding        int           // Padding adds random characters to each body's 100 or so bytes of JSON.
	User, Password string        // The login is optional. AMQP defaults to "guest".
}

// A Way describes how each client reaches the broker. Only the Broker, Dial and
// TLS fields of each entry are used.
type Way struct{ Publishers, Subscribers []pubsub.Caller }

// A Run is a set of active publishers and subscribers that share a unique
// topic.
type Run struct {
	config                  Config
	protocol                Protocol
	topic                   string // topic is also the stream's name and the prefix of the clients' names.
	publishers, subscribers []*client
	sending                 atomic.Bool
	inFlight                atomic.Int64 // inFlight counts the publishers that may be sending.
	stop                    context.CancelCauseFunc
	clients                 sync.WaitGroup
}

// connectTimeout is long enough for TCP to send six SYNs.
const connectTimeout = time.Minute

// Start connects all clients and starts publishing. It fails if any client
// cannot connect within a minute. The caller must close the run.
func Start(c Config, w Way) (*Run, error) {
	p, ok := Protocols[c.Protocol]
	if !ok {
		return nil, fmt.Errorf("no protocol %q", c.Protocol)
	}
	if c.Every <= 0 || c.Padding < 0 || len(w.Publishers) == 0 || len(w.Subscribers) == 0 {
		return nil,
			errors.New("a run needs a publisher, a subscriber, a time between messages, and padding of 0 or more")
	}
	ctx, stop := context.WithCancelCause(context.Background())
	r := &Run{config: c, protocol: p, topic: "check" + rand.Text()[:8], stop: stop}
	r.publishers = r.newClients("p", w.Publishers)
	r.subscribers = r.newClients("s", w.Subscribers)
	defer time.AfterFunc(connectTimeout, func() { stop(context.DeadlineExceeded) }).Stop()
	// One subscriber connects first and creates the stream, if the protocol uses
	// one. nats-server 2.9 crashes on a request for a stream that it is still
	// creating.
	for _, group := range [][]*client{r.subscribers[:1], slices.Concat(r.subscribers[1:], r.publishers)} {
		if err := r.launch(ctx, group); err != nil {
			_ = r.Close()
			return nil, fmt.Errorf("%s: connect: %w", c.Protocol, err)
		}
	}
	r.sending.Store(true)
	return r, nil
}

// maxConnecting limits concurrent connection attempts, so that two runs stay
// within mosquitto's listen backlog of 100. Beyond that, Linux may reset a
// connection whose SYN was retransmitted.
const maxConnecting = 40

// launch starts the clients, waits for each one's first connection attempt, and
// returns the first error.
func (r *Run) launch(ctx context.Context, clients []*client) error {
	var all errgroup.Group
	all.SetLimit(maxConnecting)
	for _, c := range clients {
		subscriber := true
		work := listen
		if slices.Contains(r.publishers, c) {
			subscriber = false
			work = c.send
		}
		all.Go(func() error {
			first := make(chan error)
			r.clients.Go(func() { c.stayConnected(ctx, subscriber, first, work) })
			return <-first
		})
	}
	return all.Wait()
}

func (r *Run) newClients(kind string, callers []pubsub.Caller) (all []*client) {
	for i, c := range callers {
		c.Name = fmt.Sprint(r.topic, kind, i)
		all = append(all, &client{run: r, caller: c, log: Log{Name: c.Name}, ids: map[uint16]uint64{}})
	}
	return all
}

// listen waits for a subscriber's connection to end. The library delivers its
// messages.
func listen(ctx context.Context, _ session) error {
	<-ctx.Done()
	return ctx.Err()
}

// send publishes at the configured interval until the connection ends.
func (c *client) send(ctx context.Context, s session) error {
	tick := time.NewTicker(c.run.config.Every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if err := c.sendNext(ctx, s); err != nil {
			return err
		}
	}
}

// sendNext publishes a message if publishing is enabled. The message is in
// doubt until it is acknowledged.
func (c *client) sendNext(ctx context.Context, s session) error {
	c.run.inFlight.Add(1)
	defer c.run.inFlight.Add(-1)
	if !c.run.sending.Load() {
		return nil
	}
	var body, padding []byte
	for len(padding) < c.run.config.Padding {
		padding = append(padding, rand.Text()...)
	}
	c.updateLog(func(l *Log) {
		seq := len(l.Events)
		body = fmt.Appendf(nil, `{"publisher":%q,"seq":%d,"sent":%d,"state":"running","padding":"%s"}`,
			l.Name, seq, time.Now().UnixNano(), padding[:c.run.config.Padding])
		l.Events = append(l.Events, NewEvent(body))
		l.InDoubt = append(l.InDoubt, seq)
	})
	if err := s.publish(ctx, body); err != nil {
		return err
	}
	c.updateLog(func(l *Log) { l.InDoubt = l.InDoubt[:len(l.InDoubt)-1] })
	return nil
}

// History returns what has happened so far. Its events must not be changed.
func (r *Run) History() History {
	// Copy the subscribers' logs first, so that every delivery has a matching
	// publication.
	subscribers := logs(r.subscribers)
	return History{logs(r.publishers), subscribers}
}

// Finish stops publishing and returns the report. It waits up to settle for
// each publisher's last message to reach all subscribers.
func (r *Run) Finish(settle time.Duration) *Report {
	r.sending.Store(false)
	for end, done := time.Now().Add(settle), false; !done; {
		done = (r.inFlight.Load() == 0 && r.History().drained()) || time.Now().After(end)
		time.Sleep(100 * time.Millisecond) // The final sleep catches duplicates of the last message.
	}
	return r.History().Report()
}

// drained reports whether every subscriber has received each publisher's last
// message that is not in doubt.
func (h History) drained() bool {
	for _, p := range h.Publishers {
		last := len(p.Events) - 1
		for slices.Contains(p.InDoubt, last) {
			last--
		}
		for _, s := range h.Subscribers {
			if last >= 0 &&
				!slices.ContainsFunc(s.Events, func(e Event) bool { return e.Hash == p.Events[last].Hash }) {
				return false
			}
		}
	}
	return true
}

// Close ends all connections, and removes the run's sessions, streams and queues from the
// broker, for 10 s at most. An error means that some may be left.
func (r *Run) Close() error {
	r.stop(nil)
	r.clients.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	errs := make([]error, len(r.subscribers))
	for i, c := range r.subscribers {
		r.clients.Go(func() {
			errs[i] = c.connect(ctx, false, func(ctx context.Context, s session) error { return s.discard(ctx) })
		})
	}
	r.clients.Wait()
	if err := cmp.Or(errs...); err != nil {
		return fmt.Errorf("remove %s from the broker: %w", r.topic, err)
	}
	return nil
}
