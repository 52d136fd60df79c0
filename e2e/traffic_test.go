//go:build linux

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/pubsub"
)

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
func (f traffic) start(s *lab.Site, from func(i int) netip.Addr) (*check.Run, error) {
	l := s.LAN.Lab
	caller := func(at *lab.Site, from netip.Addr) pubsub.Caller {
		return pubsub.Caller{Broker: netip.AddrPortFrom(l.Broker().Host4, check.Protocols[f.protocol].Port), Dial: at.LAN.Dial(from)}
	}
	w := check.Way{Publishers: []pubsub.Caller{caller(l.Broker(), l.Broker().Host4)}}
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

// A checkedTraffic runs the same traffic with and without the tunnel, over the same WAN at the same time.
type checkedTraffic struct {
	lab          *lab.Lab
	traffic      []traffic
	sheaf, plain []*check.Run // Each has one run per element of traffic.
}

// startChecked starts the traffic and waits until messages arrive. The caller must close the result.
func startChecked(l *lab.Lab, all ...traffic) *checkedTraffic {
	l.T.Helper()
	l.AddBypass()
	c := &checkedTraffic{l, all, make([]*check.Run, len(all)), make([]*check.Run, len(all))}
	err := lab.InParallel(2*len(all), func(n int) (err error) {
		if i := n / 2; n%2 == 0 {
			c.sheaf[i], err = all[i].start(l.Clients(), l.Clients().Host)
		} else {
			c.plain[i], err = all[i].start(l.Clients(), func(int) netip.Addr { return lab.BypassHost })
		}
		return err
	})
	if err != nil {
		c.close()
		l.T.Fatal(err)
	}
	c.awaitProgress(time.Now())
	return c
}

// close ends the clients.
func (c *checkedTraffic) close() {
	all := slices.Concat(c.sheaf, c.plain)
	_ = lab.InParallel(len(all), func(i int) error { // Errors are harmless: the broker is removed with the lab.
		if all[i] == nil {
			return nil
		}
		return all[i].Close()
	})
}

// awaitProgress waits until every subscriber has heard from every publisher since a time, and
// returns how long that took.
func awaitProgress(l *lab.Lab, since time.Time, runs ...*check.Run) (longest time.Duration) {
	l.T.Helper()
	for i, r := range runs {
		lab.Eventually(l.T, lab.LongestTimer, func() string {
			time.Sleep(100 * time.Millisecond) // Frequent polling would waste CPU time.
			took, ok := r.History().MovedAgain(since)
			longest = max(longest, took)
			return lab.MissingUnless(ok, fmt.Sprintf("traffic %d does not move", i))
		})
	}
	return longest
}

// awaitProgress calls lab.moved for the traffic with and without the tunnel.
func (c *checkedTraffic) awaitProgress(since time.Time) (sheaf, plain time.Duration) {
	c.lab.T.Helper()
	return awaitProgress(c.lab, since, c.sheaf...), awaitProgress(c.lab, since, c.plain...)
}

// finish stops the publishers, and fails the test if the tunnel's traffic has a fault or
// more broken connections than plain's. It returns the reports of the first traffic.
func (c *checkedTraffic) finish() (sheaf, plain *check.Report) {
	t := c.lab.T
	t.Helper()
	all := slices.Concat(c.sheaf, c.plain)
	reports := make([]*check.Report, len(all))
	_ = lab.InParallel(len(all), func(i int) error {
		reports[i] = all[i].Finish(time.Minute)
		return nil
	})
	for i, f := range slices.Backward(c.traffic) {
		sheaf, plain = reports[i], reports[len(c.sheaf)+i]
		t.Logf("%s, sheaf: %v", f.protocol, sheaf)
		t.Logf("%s, plain: %v", f.protocol, plain)
		for _, fault := range sheaf.Beyond(plain, check.Protocols[f.protocol].Guarantee) {
			t.Errorf("%s has a fault that it lacks without the tunnel: %s", f.protocol, fault)
		}
	}
	return sheaf, plain
}
