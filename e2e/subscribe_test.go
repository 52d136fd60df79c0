package e2e

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/testbed/pubsub"
	"sheaf/tools/checker/check"
)

// subscribers configures the subscribe role. Count clients connect from consecutive addresses and record
// their messages until the test stops them.
type subscribers struct {
	Protocol string
	Broker   netip.AddrPort
	First    netip.Addr
	Count    int
	Topic    string
	QoS      byte
	TLS      *credentials
}

// A reading is a message's body.
type reading struct {
	Device      string  `json:"device"`
	Seq         int     `json:"seq"`
	Sent        int64   `json:"sent"` // nanoseconds, the publisher's clock
	Temperature float64 `json:"temperature"`
	State       string  `json:"state"`
	Trace       string  `json:"trace,omitempty"`
}

// inParallel calls f for 0 to n-1 with bounded concurrency. If any calls fail, it returns one of their
// errors.
func inParallel(n int, f func(i int) error) error {
	var all sync.WaitGroup
	var failed atomic.Pointer[error]
	slots := make(chan struct{}, 32)
	for i := range n {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if err := f(i); err != nil {
				failed.Store(&err)
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

func subscribe(a subscribers) ([]check.Log, error) {
	logs, locks := make([]check.Log, a.Count), make([]sync.Mutex, a.Count)
	err := inParallel(a.Count, func(i int) error {
		log, mu, from := &logs[i], &locks[i], addressAfter(a.First, i)
		log.Name = fmt.Sprintf("subscriber-%s", from)
		config, err := a.TLS.config(log.Name)
		if err != nil {
			return err
		}
		c := pubsub.Caller{Broker: a.Broker, Dial: dialerFrom(from).DialContext, TLS: config, Name: log.Name, QoS: a.QoS, Lost: func(err error) {
			mu.Lock()
			defer mu.Unlock()
			log.Breaks = append(log.Breaks, fmt.Sprint(err))
		}}
		return protocolOf(a.Protocol).Subscribe(c, a.Topic, func(body []byte) {
			mu.Lock()
			defer mu.Unlock()
			log.Events = append(log.Events, check.NewEvent(body))
		})
	})
	if err != nil {
		return nil, err
	}
	sayReady()
	var expected int
	if _, err := fmt.Scanln(&expected); err == nil {
		waiting := func(i int) bool {
			locks[i].Lock()
			defer locks[i].Unlock()
			return len(logs[i].Events) < expected && len(logs[i].Breaks) == 0
		}
		deadline := time.Now().Add(longestTimer)
		for i := range logs {
			for waiting(i) && time.Now().Before(deadline) {
				time.Sleep(10 * time.Millisecond)
			}
		}
		sayReady()
	}
	untilTold()
	for i := range locks {
		locks[i].Lock() // The lock is never released, so later messages are not recorded.
	}
	return logs, nil
}

// awaitDeliveries waits until each subscriber has as many messages as were sent, has lost
// its connection or has timed out. deliveries then reports what is missing.
func (h *helper) awaitDeliveries(sent check.Log) {
	h.t.Helper()
	fmt.Fprintln(h.stdin, len(sent.Events))
	h.waitReady()
}

// deliveries stops a subscribe role and checks the received messages against the sent ones.
func (h *helper) deliveries(sent check.Log) *check.Report {
	h.t.Helper()
	history := check.History{Publishers: []check.Log{sent}}
	h.finish(&history.Subscribers)
	return history.Report()
}
