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

// A Config says what traffic a run has.
type Config struct {
	Protocol       string        // of Protocols
	Every          time.Duration // between a publisher's messages, unless an acknowledgement takes longer
	Padding        int           // random characters in each body, beside about 100 bytes of JSON
	User, Password string        // at the broker; none, and for AMQP guest, if empty
}

// A Way is how each client gets to the broker: Broker, Dial and TLS of the callers count.
type Way struct{ Publishers, Subscribers []pubsub.Caller }

// A Run is publishers and subscribers at work, on a topic of their own.
type Run struct {
	config                  Config
	protocol                Protocol
	topic                   string // also the name of a stream, and the beginning of the clients'
	publishers, subscribers []*client
	sending                 atomic.Bool
	inFlight                atomic.Int64 // publishers that may be sending
	stop                    context.CancelCauseFunc
	clients                 sync.WaitGroup
}

// patience is how long connecting may take: as long as six SYNs.
const patience = time.Minute

// Start connects all clients, within a minute, and has the publishers begin. If one cannot
// connect, that is the error. The run is to be closed.
func Start(c Config, w Way) (*Run, error) {
	p, ok := Protocols[c.Protocol]
	if !ok {
		return nil, fmt.Errorf("no protocol %q", c.Protocol)
	}
	if c.Every <= 0 || c.Padding < 0 || len(w.Publishers) == 0 || len(w.Subscribers) == 0 {
		return nil, errors.New("a run needs a publisher, a subscriber, a time between messages, and padding of 0 or more")
	}
	ctx, stop := context.WithCancelCause(context.Background())
	r := &Run{config: c, protocol: p, topic: "check" + rand.Text()[:8], stop: stop}
	r.publishers, r.subscribers = r.newClients("p", w.Publishers), r.newClients("s", w.Subscribers)
	defer time.AfterFunc(patience, func() { stop(context.DeadlineExceeded) }).Stop()
	// One subscriber goes ahead and makes the stream, if there is to be one: nats-server 2.9
	// crashes when asked for one that it is still making.
	for _, group := range [][]*client{r.subscribers[:1], slices.Concat(r.subscribers[1:], r.publishers)} {
		if err := r.launch(ctx, group); err != nil {
			_ = r.Close()
			return nil, fmt.Errorf("%s: connect: %w", c.Protocol, err)
		}
	}
	r.sending.Store(true)
	return r, nil
}

// atOnce is how many clients connect at a time. Two runs stay within mosquitto's backlog of
// 100, past which Linux may reset a connection whose SYN came twice.
const atOnce = 40

// launch sets clients to work, and returns when all are connected or one cannot.
func (r *Run) launch(ctx context.Context, clients []*client) error {
	var all errgroup.Group
	all.SetLimit(atOnce)
	for _, c := range clients {
		subscriber, work := true, listen
		if slices.Contains(r.publishers, c) {
			subscriber, work = false, c.send
		}
		all.Go(func() error {
			first := make(chan error)
			r.clients.Go(func() { c.persist(ctx, subscriber, first, work) })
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

// listen is a subscriber's work, which its library does.
func listen(ctx context.Context, _ session) error {
	<-ctx.Done()
	return ctx.Err()
}

// send is a publisher's work.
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

// sendNext publishes a message, if the run is at that. It is in doubt until it is acknowledged.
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
	c.note(func(l *Log) {
		seq := len(l.Events)
		body = fmt.Appendf(nil, `{"publisher":%q,"seq":%d,"sent":%d,"state":"running","padding":"%s"}`,
			l.Name, seq, time.Now().UnixNano(), padding[:c.run.config.Padding])
		l.Events, l.InDoubt = append(l.Events, NewEvent(body)), append(l.InDoubt, seq)
	})
	if err := s.publish(ctx, body); err != nil {
		return err
	}
	c.note(func(l *Log) { l.InDoubt = l.InDoubt[:len(l.InDoubt)-1] })
	return nil
}

// History returns what has happened so far. Its events must not be changed.
func (r *Run) History() History {
	subscribers := logs(r.subscribers) // first, so that all that came has been sent
	return History{logs(r.publishers), subscribers}
}

// Finish has the publishers stop, and returns the report once the last message of each has
// come to all subscribers, or when settle has passed.
func (r *Run) Finish(settle time.Duration) *Report {
	r.sending.Store(false)
	for end, done := time.Now().Add(settle), false; !done; {
		done = r.inFlight.Load() == 0 && r.History().drained() || time.Now().After(end)
		time.Sleep(100 * time.Millisecond) // also after the last, for a duplicate of it
	}
	return r.History().Report()
}

// drained reports whether all have got each publisher's last message that is not in doubt.
func (h History) drained() bool {
	for _, p := range h.Publishers {
		last := len(p.Events) - 1
		for slices.Contains(p.InDoubt, last) {
			last--
		}
		for _, s := range h.Subscribers {
			if last >= 0 && !slices.ContainsFunc(s.Events, func(e Event) bool { return e.Hash == p.Events[last].Hash }) {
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
