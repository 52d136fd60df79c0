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

// inside calls f on a thread in the node's network namespace. Sockets that f creates stay in that namespace.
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

// plainHost is the client address that bypasses the tunnel after a call of besides.
var plainHost = netip.MustParseAddr("172.16.1.2")

// traffic describes the load of the checker's clients. Each of the two sites has a publisher, so messages
// cross the WAN in both directions.
type traffic struct {
	protocol    string        // protocol is a key of check.Protocols.
	subscribers int           // The default is 5.
	every       time.Duration // The default is 200 ms.
	padding     int
	oneWay      bool                    // oneWay omits the publisher at the subscribers' site.
	first       func(net.Conn) net.Conn // first wraps the first subscriber's connections. It may be nil.
}

// start starts the clients at a site. Subscriber i connects from the address from(i). The caller must close
// the run.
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

// A checked runs the same traffic with and without the tunnel, over the same WAN at the same time.
type checked struct {
	lab          *lab
	traffic      []traffic
	sheaf, plain []*check.Run // Each has one run per element of traffic.
}

// check starts the traffic and waits until messages arrive. The caller must close the result.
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
	_ = inParallel(len(all), func(i int) error { // Errors are harmless: the broker is removed with the lab.
		if all[i] == nil {
			return nil
		}
		return all[i].Close()
	})
}

// longestTimer exceeds the longest TCP retransmission timeout (TCP_RTO_MAX, 120 s).
const longestTimer = 130 * time.Second

// moved waits until every subscriber has heard from every publisher since a time, and
// returns how long that took.
func (l *lab) moved(since time.Time, runs ...*check.Run) (longest time.Duration) {
	l.t.Helper()
	for i, r := range runs {
		eventually(l.t, longestTimer, func() string {
			time.Sleep(100 * time.Millisecond) // Frequent polling would waste CPU time.
			took, ok := r.History().MovedAgain(since)
			longest = max(longest, took)
			return missingUnless(ok, fmt.Sprintf("traffic %d does not move", i))
		})
	}
	return longest
}

// moved calls lab.moved for the traffic with and without the tunnel.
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
