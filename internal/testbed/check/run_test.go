package check

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"

	"sheaf/internal/testbed/pubsub"
	_ "sheaf/internal/testbed/testenv"
)

// brokers holds, by protocol, functions that start an in-process broker and return its address.
type brokers map[string]func(*testing.T) string

func startMQTT(t *testing.T) string {
	s := mqtt.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	l := listeners.NewTCP(listeners.Config{Address: "127.0.0.1:0"})
	if err := errors.Join(s.AddHook(new(auth.AllowHook), nil), s.AddListener(l), s.Serve()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close(func(string) {}) })
	return l.Address()
}

// A tampered connection calls tamper on the first message that it reads.
type tampered struct {
	net.Conn
	done   *atomic.Bool
	tamper func([]byte) error
}

func (c tampered) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if i := bytes.Index(b[:n], []byte("running")); i >= 0 && !c.done.Swap(true) {
		if err := c.tamper(b[i:n]); err != nil {
			return 0, err
		}
	}
	return n, err
}

// AMQP is tested against RabbitMQ in e2e.
func TestRunDetectsPathFaultsOfMQTT(t *testing.T) {
	checkPathFaults(t, brokers{"mqtt0": startMQTT, "mqtt1": startMQTT, "mqtt2": startMQTT})
}

// One of three subscribers receives a flipped bit, and another loses its
// connection during a delivery. The latter gets the message after reconnecting
// if the broker stores messages.
func checkPathFaults(t *testing.T, all brokers) {
	for name, start := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := netip.MustParseAddrPort(start(t))
			caller := func(tamper func([]byte) error) pubsub.Caller {
				done := new(atomic.Bool)
				return pubsub.Caller{Broker: at, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, address)
					return tampered{conn, done, tamper}, err
				}}
			}
			whole := caller(func([]byte) error { return nil })
			run, err := Start(Config{Protocol: name, Every: 20 * time.Millisecond, Padding: 30}, Way{
				Publishers: []pubsub.Caller{whole, whole},
				Subscribers: []pubsub.Caller{
					whole, caller(func(b []byte) error { b[0] ^= 1; return nil }), caller(func([]byte) error { return net.ErrClosed }),
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; i < 6000 && len(run.History().Subscribers[2].Events) < 40; i++ {
				time.Sleep(10 * time.Millisecond)
			}
			r := run.Finish(10 * time.Second)
			if err := run.Close(); err != nil {
				t.Error(err)
			}
			for i, want := range []Counts{{Received: r.Sent}, {Received: r.Sent, Lost: 1, Corrupted: 1}} {
				if got := r.Subscribers[i].Counts; got != want {
					t.Errorf("subscriber %d: %v", i, got)
				}
			}
			// Check only the first messages, because this MQTT broker redelivers in
			// arbitrary order.
			h := run.History()
			kept := true
			for _, p := range h.Publishers {
				kept = kept && slices.ContainsFunc(h.Subscribers[2].Events, func(e Event) bool { return e.Hash == p.Events[0].Hash })
			}
			if got := r.Subscribers[2].Counts; got.Reconnects != 1 || kept != (Protocols[name].Guarantee != AtMostOnce) {
				t.Errorf("the one that was cut off: %v; the first messages came: %v", got, kept)
			}
		})
	}
}
