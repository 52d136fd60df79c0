package main

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"golang.org/x/sync/errgroup"

	"sheaf/internal/testbed/mqttclient"
)

// A fleet is the subscribers and publishers.
type fleet struct {
	cfg         Config
	qos         byte // qos is that of the publishers.
	subscribers []*subscriber
	publishers  []paho.Client

	dialPublisher, dialSubscriber func() (net.Conn, error)

	published, delivered, wrong atomic.Uint64
}

// A subscriber checks what it gets.
type subscriber struct {
	client paho.Client
	mu     sync.Mutex
	next   []uint64 // of each publisher, the number expected
}

const (
	topic   = "plant/%d/telemetry"
	filter  = "plant/+/telemetry"
	timeout = 15 * time.Second
)

func (f *fleet) connectClient(connect func() (net.Conn, error), id string) (paho.Client, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return connect() }
	options := mqttclient.Options("tcp://broker", dial, id).
		SetKeepAlive(30 * time.Second).
		SetProtocolVersion(4). // Otherwise the client repeats a failed attempt with MQTT 3.1.
		SetConnectTimeout(f.cfg.Timeout)
	return mqttclient.Connect(options)
}

func (f *fleet) wait(t paho.Token) error { return mqttclient.Wait(t, f.cfg.Timeout) }

// connect brings all clients up, some at a time. It starts no further client after a failure.
func (f *fleet) connect(ctx context.Context) error {
	f.subscribers = make([]*subscriber, f.cfg.Subscribers)
	f.publishers = make([]paho.Client, f.cfg.Publishers)
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(16)
	do := func(connect func() error) {
		all.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return connect()
		})
	}
	for i := range f.subscribers {
		do(func() (err error) {
			s := &subscriber{next: make([]uint64, f.cfg.Publishers)}
			if s.client, err = f.connectClient(f.dialSubscriber, fmt.Sprintf("subscriber-%04d", i)); err != nil {
				return err
			}
			f.subscribers[i] = s
			return f.wait(s.client.Subscribe(filter, 0, func(_ paho.Client, m paho.Message) { f.check(s, m) }))
		})
	}
	for i := range f.publishers {
		do(func() (err error) {
			f.publishers[i], err = f.connectClient(f.dialPublisher, fmt.Sprintf("publisher-%04d", i))
			return err
		})
	}
	return all.Wait()
}

// message is what publisher i sends as its n-th.
func message(i int, n uint64) []byte {
	wave := func(step uint64) uint64 { return (n*step + uint64(i)*37) % 400 }
	return fmt.Appendf(nil, `{"seq":%d,"src":"line%d/press%d","temp":%d.%02d,"press":4.%03d,"rpm":%d,"state":"RUN"}`,
		n, i/4, i%4, 58+wave(3)/100, wave(3)%100, 100+wave(7)%90, 1400+wave(1)%90)
}

// check judges a message that a subscriber got.
func (f *fleet) check(s *subscriber, m paho.Message) {
	var i int
	_, err := fmt.Sscanf(m.Topic(), topic, &i)
	if err != nil || i < 0 || i >= f.cfg.Publishers {
		f.wrong.Add(1)
		return
	}
	s.mu.Lock()
	n := s.next[i]
	s.next[i]++
	s.mu.Unlock()
	if string(m.Payload()) != string(message(i, n)) {
		f.wrong.Add(1)
		return
	}
	f.delivered.Add(1)
}

// publish has every publisher send at its own phase until ctx ends or one of them fails.
func (f *fleet) publish(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	for i, c := range f.publishers {
		all.Go(func() error {
			phase := f.cfg.Interval * time.Duration(i) / time.Duration(len(f.publishers))
			timer := time.NewTimer(phase)
			defer timer.Stop()
			for n := uint64(0); ; n++ {
				select {
				case <-ctx.Done():
					return nil
				case <-timer.C:
				}
				timer.Reset(f.cfg.Interval)
				if err := f.wait(c.Publish(fmt.Sprintf(topic, i), f.qos, false, message(i, n))); err != nil {
					return fmt.Errorf("publisher %d: %w", i, err)
				}
				f.published.Add(1)
			}
		})
	}
	return all.Wait()
}

// settle waits for the messages that are still under way, as long as some of them keep arriving.
func (f *fleet) settle(ctx context.Context) error {
	want := f.published.Load() * uint64(len(f.subscribers))
	var before uint64
	progressed := time.Now()
	for {
		switch arrived := f.delivered.Load() + f.wrong.Load(); {
		case arrived >= want:
			return nil
		case context.Cause(ctx) == errAbandoned:
			return errAbandoned
		case arrived > before:
			before = arrived
			progressed = time.Now()
		case time.Since(progressed) >= f.cfg.Timeout:
			return fmt.Errorf("%d deliveries are missing", want-arrived)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (f *fleet) close() {
	for _, s := range f.subscribers {
		if s != nil && s.client != nil {
			s.client.Disconnect(0)
		}
	}
	for _, c := range f.publishers {
		if c != nil {
			c.Disconnect(0)
		}
	}
}
