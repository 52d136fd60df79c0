//go:build linux

package lab

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/pubsub"
)

// Subscribers configures the subscribe role. Count clients connect from consecutive addresses and record
// their messages until the test stops them.
type Subscribers struct {
	Protocol string
	Broker   netip.AddrPort
	First    netip.Addr
	Count    int
	Topic    string
	QoS      byte
	TLS      *Credentials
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

// InParallel calls f for 0 to n-1 with bounded concurrency. If any calls fail, it returns one of their
// errors.
func InParallel(n int, f func(i int) error) error {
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

func subscribe(a Subscribers) ([]check.Log, error) {
	logs := make([]check.Log, a.Count)
	locks := make([]sync.Mutex, a.Count)
	err := InParallel(a.Count, func(i int) error {
		log := &logs[i]
		mu := &locks[i]
		from := AddressAfter(a.First, i)
		log.Name = fmt.Sprintf("subscriber-%s", from)
		config, err := a.TLS.Config(log.Name)
		if err != nil {
			return err
		}
		c := pubsub.Caller{
			Broker: a.Broker,
			Dial:   DialerFrom(from).DialContext,
			TLS:    config,
			Name:   log.Name,
			QoS:    a.QoS,
			Lost: func(err error) {
				mu.Lock()
				defer mu.Unlock()
				log.Breaks = append(log.Breaks, fmt.Sprint(err))
			},
		}
		return ProtocolOf(a.Protocol).Subscribe(c, a.Topic, func(body []byte) {
			mu.Lock()
			defer mu.Unlock()
			log.Events = append(log.Events, check.NewEvent(body))
		})
	})
	if err != nil {
		return nil, err
	}
	SignalReady()
	var expected int
	if _, err := fmt.Scanln(&expected); err == nil {
		waiting := func(i int) bool {
			locks[i].Lock()
			defer locks[i].Unlock()
			return len(logs[i].Events) < expected && len(logs[i].Breaks) == 0
		}
		deadline := time.Now().Add(LongestTimer)
		for i := range logs {
			for waiting(i) && time.Now().Before(deadline) {
				time.Sleep(10 * time.Millisecond)
			}
		}
		SignalReady()
	}
	AwaitFinish()
	for i := range locks {
		locks[i].Lock() // The lock is never released, so later messages are not recorded.
	}
	return logs, nil
}

// AwaitDeliveries waits until each subscriber has as many messages as were sent, has lost
// its connection or has timed out. Deliveries then reports what is missing.
func (h *RoleProcess) AwaitDeliveries(sent check.Log) {
	h.T.Helper()
	fmt.Fprintln(h.Stdin, len(sent.Events))
	h.WaitReady()
}

// Deliveries stops a subscribe role and checks the received messages against the sent ones.
func (h *RoleProcess) Deliveries(sent check.Log) *check.Report {
	h.T.Helper()
	history := check.History{Publishers: []check.Log{sent}}
	h.Finish(&history.Subscribers)
	return history.Report()
}
