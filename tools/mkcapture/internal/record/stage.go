package record

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/internal/testbed/pubsub"
)

const (
	rate    = 20                     // rate is the messages per second of a fan-out.
	pause   = time.Second            // pause separates the last client's connection from the first message.
	arrival = 2 * time.Millisecond   // arrival is the time between two clients' connections.
	alarms  = "plant/4/alarms"       // alarms is the MQTT topic of a fan-out.
	timeout = 20 * time.Second       // timeout limits the wait for a reply or a delivery, in real time.
	look    = 500 * time.Microsecond // look is the polling interval, in real time.
	quiet   = 40                     // Traffic counts as ended after this many polls without a packet.
)

// A stage holds the clock, the recorder, the broker and the network for one run of a workload.
type stage struct {
	Workload
	clock  *clock
	rec    *recorder
	broker *broker
	net    *network

	vault     *vault        // vault is nil unless the capture includes TLS secrets.
	tls       []*tls.Config // tls has each client's TLS configuration.
	besideTLS *tls.Config   // besideTLS is for the unrecorded clients on the broker's network.

	delivered atomic.Int64 // delivered counts the messages that subscribers have received.
	due       int64        // due counts the deliveries that are expected so far.
}

// deliver counts a message that a subscriber has received.
func (s *stage) deliver([]byte) { s.delivered.Add(1) }

// turn calls do at the given time, and waits for the given number of deliveries and for
// all other traffic that results.
func (s *stage) turn(at time.Time, deliveries int, do func() error) error {
	s.clock.until(at)
	s.due += int64(deliveries)
	if err := s.timed(do); err != nil {
		return err
	}
	for begin := time.Now(); s.delivered.Load() < s.due; time.Sleep(look) {
		if time.Since(begin) > timeout {
			return fmt.Errorf("%d of %d deliveries after %v", s.delivered.Load(), s.due, timeout)
		}
		s.wait()
	}
	s.settle()
	return nil
}

// timed calls do. If the link is lossy, it advances the clock while do runs, so that lost packets are retransmitted.
func (s *stage) timed(do func() error) error {
	if s.rec.loses == 0 {
		return do()
	}
	done := make(chan error, 1)
	go func() { done <- do() }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(look):
			s.wait()
		}
	}
}

// wait advances the clock by one polling interval if the link is lossy, so that retransmission timers can expire.
func (s *stage) wait() {
	if s.rec.loses > 0 {
		s.clock.until(s.clock.Now().Add(look))
	}
}

// settle waits until no more packets are sent. It counts polls instead of elapsed time, because a busy machine may
// suspend the whole process for a while.
func (s *stage) settle() {
	last := s.rec.count()
	for looks := 0; looks < quiet; looks++ {
		time.Sleep(look)
		s.wait()
		if n := s.rec.count(); n != last {
			last = n
			looks = 0
		}
	}
}

// each calls do for one client after the other, for example to connect it.
func (s *stage) each(do func(i int) error) error {
	start := s.clock.Now()
	for i := range s.Clients {
		if err := s.turn(start.Add(time.Duration(i)*arrival), 0, func() error { return do(i) }); err != nil {
			return fmt.Errorf("client %d: %w", i, err)
		}
	}
	return nil
}

// An event is an action in the steady part of a workload. Its time is relative to the start of that part.
type event struct {
	at         time.Duration
	deliveries int
	do         func() error
}

// every returns events that call do once per interval, starting at a random phase.
func (s *stage) every(interval time.Duration, deliveries int, do func() error) (all []event) {
	for at := rand.N(interval); at < s.Length; at += interval {
		all = append(all, event{at, deliveries, do})
	}
	return all
}

// play runs the events in chronological order.
func (s *stage) play(all []event) error {
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	start := s.clock.Now().Add(pause)
	for _, e := range all {
		if err := s.turn(start.Add(e.at), e.deliveries, e.do); err != nil {
			return err
		}
	}
	return nil
}

// caller returns the settings with which client i connects over the recorded link.
func (s *stage) caller(i int, qos byte, at netip.AddrPort) pubsub.Caller {
	c := pubsub.Caller{
		Broker: at, Dial: s.net.dialer(i), Name: clientName(i), QoS: qos, Lost: func(error) {},
	}
	if s.security != nil {
		c.TLS = s.tls[i]
	}
	return c
}

func clientName(i int) string { return fmt.Sprintf("client-%04d", i) }

// beside returns the settings for a client on the broker's network. It connects directly, and is not recorded.
func (s *stage) beside() pubsub.Caller {
	at := netip.MustParseAddrPort(s.broker.address)
	c := pubsub.Caller{Broker: at, Dial: new(net.Dialer).DialContext, Name: "beside", Lost: func(error) {}}
	if s.broker.address == s.broker.secure {
		c.TLS = s.besideTLS
	}
	return c
}
