package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"

	"sheaf/internal/testbed/pubsub"
	"sheaf/tools/checker/check"
)

// inside calls f on a thread that is in the node's namespace meanwhile: the sockets that it
// makes are the node's.
func (n *node) inside(f func() error) error {
	there, err := netns.GetFromName(n.ns)
	if err != nil {
		return err
	}
	defer there.Close()
	return inNamespace(there, f)
}

// dial lets the test's own process connect from an address of the node.
func (n *node) dial(from netip.Addr) pubsub.DialFunc {
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = n.inside(func() error {
			dialer := dialerFrom(from)
			dialer.Timeout = time.Minute // SYNs may be lost
			conn, err = dialer.DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}

// plainHost is the client whose packets go past the tunnel, once besides was called.
var plainHost = netip.MustParseAddr("172.16.1.2")

// traffic is what the checker's clients do. One publisher is beside the broker and one
// beside the subscribers, so that messages cross the WAN both ways.
type traffic struct {
	protocol    string        // of check.Protocols
	subscribers int           // 5 where it says nothing
	every       time.Duration // 200 ms where it says nothing
	padding     int
	oneWay      bool                    // no publisher is beside the subscribers
	first       func(net.Conn) net.Conn // what becomes of the first subscriber's connections; may be nil
}

// start begins traffic of a site's clients, the i-th from an address. It is to be closed.
func (f traffic) start(s *site, from func(i int) netip.Addr) (*check.Run, error) {
	l := s.lan.lab
	caller := func(at *site, from netip.Addr) pubsub.Caller {
		return pubsub.Caller{Broker: netip.AddrPortFrom(l.broker().host4, check.Protocols[f.protocol].Port), Dial: at.lan.dial(from)}
	}
	w := check.Way{Publishers: []pubsub.Caller{caller(l.broker(), l.broker().host4)}}
	for i := range cmp.Or(f.subscribers, 5) {
		w.Subscribers = append(w.Subscribers, caller(s, from(i)))
	}
	if !f.oneWay {
		w.Publishers = append(w.Publishers, caller(s, from(len(w.Subscribers))))
	}
	if dial := w.Subscribers[0].Dial; f.first != nil {
		w.Subscribers[0].Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return f.first(conn), nil
		}
	}
	return check.Start(check.Config{Protocol: f.protocol, Every: cmp.Or(f.every, 200*time.Millisecond), Padding: f.padding}, w)
}

// host returns the address of the site's i-th host.
func (s *site) host(i int) netip.Addr { return addressAfter(s.host4, i) }

// A checked value is traffic that runs through the tunnel, and the same past it, over the
// same WAN at the same time.
type checked struct {
	lab          *lab
	traffic      []traffic
	sheaf, plain []*check.Run // of each traffic
}

// check starts traffic, and returns when it moves. It is to be closed.
func (l *lab) check(all ...traffic) *checked {
	l.t.Helper()
	l.besides()
	c := &checked{l, all, make([]*check.Run, len(all)), make([]*check.Run, len(all))}
	err := inParallel(2*len(all), func(n int) (err error) {
		if i := n / 2; n%2 == 0 {
			c.sheaf[i], err = all[i].start(l.clients(), l.clients().host)
		} else {
			c.plain[i], err = all[i].start(l.clients(), func(int) netip.Addr { return plainHost })
		}
		return err
	})
	if err != nil {
		c.close()
		l.t.Fatal(err)
	}
	c.moved(time.Now())
	return c
}

// close ends the clients.
func (c *checked) close() {
	all := slices.Concat(c.sheaf, c.plain)
	_ = inParallel(len(all), func(i int) error { // what is left at the broker goes with the lab
		if all[i] == nil {
			return nil
		}
		return all[i].Close()
	})
}

// longestTimer is more than a host waits before it sends again: TCP_RTO_MAX is 120 s.
const longestTimer = 130 * time.Second

// moved waits until every subscriber has heard from every publisher since a time, and
// returns how long that took.
func (l *lab) moved(since time.Time, runs ...*check.Run) (longest time.Duration) {
	l.t.Helper()
	for i, r := range runs {
		eventually(l.t, longestTimer, func() string {
			time.Sleep(100 * time.Millisecond) // a look takes the processor
			took, ok := r.History().MovedAgain(since)
			longest = max(longest, took)
			return missingUnless(ok, fmt.Sprintf("traffic %d does not move", i))
		})
	}
	return longest
}

// moved is that of the lab, for both ways.
func (c *checked) moved(since time.Time) (sheaf, plain time.Duration) {
	c.lab.t.Helper()
	return c.lab.moved(since, c.sheaf...), c.lab.moved(since, c.plain...)
}

// finish stops the publishers, and fails the test if the tunnel's traffic has a fault or
// more broken connections than plain's. It returns the reports of the first traffic.
func (c *checked) finish() (sheaf, plain *check.Report) {
	t := c.lab.t
	t.Helper()
	all := slices.Concat(c.sheaf, c.plain)
	reports := make([]*check.Report, len(all))
	_ = inParallel(len(all), func(i int) error {
		reports[i] = all[i].Finish(time.Minute)
		return nil
	})
	for i, f := range slices.Backward(c.traffic) {
		sheaf, plain = reports[i], reports[len(c.sheaf)+i]
		t.Logf("%s, sheaf: %v", f.protocol, sheaf)
		t.Logf("%s, plain: %v", f.protocol, plain)
		for _, fault := range sheaf.Beyond(plain, check.Protocols[f.protocol].Guarantee) {
			t.Errorf("%s: %s", f.protocol, fault)
		}
	}
	return sheaf, plain
}
