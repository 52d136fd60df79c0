//go:build linux

package simulate

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sheaf/internal/testbed/netem"
	"sheaf/internal/testbed/sites"
)

// A throttleCase is a file that crosses a policed link in split mode, beside two small messages a second in the
// same direction. Readings at QoS 1 travel the other way, so their acknowledgements wait behind the file.
type throttleCase struct {
	link      sites.Link
	transport string
	down      bool
	// after is how long after the start of the transfer the policer begins. Until then the link carries
	// about 100 kB a second.
	after time.Duration
}

func (c throttleCase) String() string {
	return fmt.Sprintf("%s/%dk/%v/down=%v/after=%v", c.transport, c.link.Policer.Rate/1000, c.link.RTT(), c.down, c.after)
}

func TestTargetThrottledSIM(t *testing.T) {
	skipIfShort(t)
	var cases []throttleCase
	for _, profile := range sites.Throttled {
		slower, near, uneven := profile.Link, profile.Link, profile.Link
		slower.Rate, near.Delay, uneven.Jitter = 1e6, 10*ms, 30*ms
		for _, down := range []bool{true, false} {
			cases = append(cases,
				throttleCase{profile.Link, "quic", down, 0}, throttleCase{slower, "quic", down, 2 * sec},
				throttleCase{near, "quic", down, 0}, throttleCase{uneven, "quic", down, 0},
				throttleCase{profile.Link, "tls", down, 0}, throttleCase{slower, "tls", down, 2 * sec})
		}
	}
	s := newSimulator(t)
	for _, c := range cases {
		t.Run(c.String(), func(t *testing.T) {
			for _, seed := range seeds(t, 1) {
				c.check(t, s, seed)
			}
		})
	}
}

func (c throttleCase) check(t *testing.T, s *simulator, seed uint64) {
	const (
		start = 20 * sec
		// These are live measurements of Linux's TCP with 150 kB at 16 kbit/s. The first is relative to the
		// policer's rate, and the second counts what passes the policer in both directions.
		plainTime, plainBytes = 1.08, 1.2
		// maxFlight is what may be on its way when the policer first drops a packet.
		maxFlight = 40e3
	)
	link, policed := c.link, sites.Link{Rate: c.link.Policer.Rate}
	link.Policer = netem.Policer{}
	size := 150e3 + int(c.after.Seconds()*100e3)
	p := &splitPlan{plan: scripted(seed, link), windows: defaultWindows, slack: 10 * minute}
	p.carriers = []string{c.transport}
	end := start + policed.TransmissionTime(200e3)
	p.devices = []device{
		steadyDevice(device{name: "file", down: c.down, noise: size, every: start - 5*sec}, start+ms),
		steadyDevice(device{name: "command", down: c.down, topic: urgentTopic, every: sec / 2}, end),
		steadyDevice(device{name: "reading", down: !c.down, qos: 1, topic: urgentTopic, every: 3 * sec}, end),
	}
	p.devices[0].keepalive = 10 * minute
	var took time.Duration
	var remaining, passed, dropped int
	p.dropped = func(_ *site, packet *transit) { dropped += packet.size() }
	p.during = func(w *world) {
		w.sleepUntil(start - ms)
		idle := read(w, &w.offered)
		time.Sleep(c.after)
		before := read(w, &w.offered)
		w.locked(func() { w.link = c.link })
		took = w.await("the file", time.Hour, func() (arrived bool) {
			w.locked(func() {
				arrived = slices.ContainsFunc(w.connections, func(c *connection) bool { return c.noise > 0 && len(c.receivedAt) > 0 })
			})
			return arrived
		})
		w.locked(func() { remaining, passed = size-(before-idle)*9/10, w.offered-before-dropped })
	}
	atMost(t, "epochs", float64(s.check(t, p.build()).epochs), 1)
	atMost(t, "seconds", took.Seconds(), 1.25*plainTime*policed.TransmissionTime(remaining).Seconds())
	atMost(t, "link bytes per byte", float64(passed)/float64(remaining), 1.25*plainBytes)

	// A lane is ordered, so the first messages wait for the bytes that were sent before the policer was noticed.
	command, flightTime := p.of("command")[0], policed.TransmissionTime(maxFlight)
	settled, _ := slices.BinarySearch(command.sentAt, start+c.after+flightTime)
	atMost(t, "seconds for one of the first messages", longest(command.sentAt, command.receivedAt).Seconds(), flightTime.Seconds())
	laterLimit := map[string]float64{"quic": 3, "tls": 7}[c.transport] // The kernel's TCP keeps more in flight.
	atMost(t, "seconds for a later message", longest(command.sentAt[settled:], command.receivedAt[settled:]).Seconds(), laterLimit)
}
