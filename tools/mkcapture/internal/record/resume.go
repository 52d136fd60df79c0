package record

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"
	"time"

	"sheaf/internal/testbed/pubsub"
)

// resuming makes a client cache its TLS session for the next connection. The client offers only an X25519 key share,
// like a small device that wakes up to send one message.
func resuming(c *tls.Config) {
	c.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	c.CurvePreferences = []tls.CurveID{tls.X25519}
}

// reconnects returns a workload in which n devices open a new connection for each report.
// After its first connection, a device resumes its TLS 1.3 session with a pre-shared key.
func reconnects(name string, n, times int, interval time.Duration) Workload {
	return Workload{
		Name: name, Protocol: "mqtt", Clients: n, Length: time.Duration(times) * interval,
		About: fmt.Sprintf("mqtt over TLS 1.3: %d devices connect every %v, resuming a session, publish about 137 bytes, QoS 1, and leave",
			n, interval),
		run: func(s *stage) error {
			at, err := s.forward(mqttPort)
			if err != nil {
				return err
			}
			if err := pubsub.Protocols["mqtt"].Subscribe(s.beside(), "site/1/dev/+/telemetry", s.deliver); err != nil {
				return err
			}
			s.rec.start()
			var resumed atomic.Int64
			var connections int64
			var all []event
			for i := range n {
				s.tls[i].VerifyConnection = func(c tls.ConnectionState) error {
					if c.DidResume {
						resumed.Add(1)
					}
					return nil
				}
				next := newReading(i).next
				all = append(all, s.every(interval, 1, func() error {
					connections++
					c, err := connect(s.caller(i, 0, at))
					if err != nil {
						return err
					}
					defer c.Disconnect(0)
					return await(c.Publish(fmt.Sprintf("site/1/dev/%04d/telemetry", i), 1, false, next(s.clock.Now())))
				})...)
			}
			if err := s.play(all); err != nil {
				return err
			}
			if n := resumed.Load(); n != connections-int64(s.Clients) {
				return fmt.Errorf("%d of %d connections resumed a session", n, connections)
			}
			return nil
		},
	}
}
