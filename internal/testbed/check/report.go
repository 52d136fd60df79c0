package check

import (
	"fmt"
	"slices"
	"time"
)

// Counts summarises the deliveries to one subscriber or to all of them.
type Counts struct {
	Received   int // Received counts all deliveries.
	Lost       int // Lost counts messages that never arrived intact, except those in doubt.
	Duplicated int // Duplicated counts repeated deliveries.
	Corrupted  int // Corrupted counts deliveries that match no published message.
	Disordered int // Disordered counts messages that a later one from the same publisher overtook.
	Reconnects int // Reconnects counts broken connections.
}

func (c *Counts) add(o Counts) {
	c.Received += o.Received
	c.Lost += o.Lost
	c.Duplicated += o.Duplicated
	c.Corrupted += o.Corrupted
	c.Disordered += o.Disordered
	c.Reconnects += o.Reconnects
}

// String gives all counts in one line.
func (c Counts) String() string {
	return fmt.Sprintf("%d received, %d lost, %d duplicated, %d corrupted, %d disordered, %d reconnects",
		c.Received, c.Lost, c.Duplicated, c.Corrupted, c.Disordered, c.Reconnects)
}

// A Subscriber holds the results for one subscriber.
type Subscriber struct {
	Name string
	Counts
	Breaks []string // Breaks lists the errors that ended its connections.
}

// A Report summarises a [History].
type Report struct {
	Sent            int      // Sent counts the published messages.
	InDoubt         int      // InDoubt counts those that were not acknowledged.
	PublisherBreaks []string // PublisherBreaks lists the errors that ended publishers' connections.
	Counts                   // Counts sums all subscribers, and includes the publishers' reconnects.
	Subscribers     []Subscriber
	Latency         Quantiles     // Latency covers each message's first delivery to each subscriber.
	Last            Quantiles     // Last covers each message's latency to its slowest subscriber.
	Pause           time.Duration // Pause is the longest gap between two deliveries to a subscriber.
}

// String gives the sums in one line.
func (r *Report) String() string {
	return fmt.Sprintf("%d sent, %d in doubt; %v; %v; longest pause %v",
		r.Sent, r.InDoubt, r.Counts, r.Latency, r.Pause.Round(time.Millisecond))
}

// A Guarantee is what a protocol promises when a connection breaks. On unbroken
// connections, every protocol must deliver exactly once. Corruption and
// reordering are never allowed.
type Guarantee int

// The guarantees, as in MQTT 3.1.1 section 4.3.
const (
	AtMostOnce  Guarantee = iota // Messages may be lost.
	AtLeastOnce                  // Messages may be duplicated.
	ExactlyOnce                  // Messages are neither lost nor duplicated.
)

// Faults lists the violations of a guarantee, with one line per affected
// subscriber. A run in which nothing arrived proves nothing, so it also counts
// as a fault.
func (r *Report) Faults(g Guarantee) (faults []string) {
	if r.Received == 0 {
		faults = append(faults, "nothing arrived")
	}
	if r.InDoubt > len(r.PublisherBreaks) {
		faults = append(faults, fmt.Sprintf("%d not acknowledged, with %d reconnects of publishers",
			r.InDoubt, len(r.PublisherBreaks)))
	}
	for _, s := range r.Subscribers {
		mayLose := g == AtMostOnce && s.Reconnects+len(r.PublisherBreaks) > 0
		mayRepeat := g == AtLeastOnce && s.Reconnects > 0
		damaged := s.Corrupted > 0 || s.Disordered > 0
		miscounted := (s.Lost > 0 && !mayLose) || (s.Duplicated > 0 && !mayRepeat)
		if damaged || miscounted {
			faults = append(faults, fmt.Sprintf("%s: %v", s.Name, s.Counts))
		}
	}
	return faults
}

// Beyond returns [Report.Faults], and adds a fault if more connections broke
// than in plain, the same run without the tunnel. If none broke in plain, any
// loss or duplicate therefore causes a fault.
func (r *Report) Beyond(plain *Report, g Guarantee) []string {
	faults := r.Faults(g)
	if r.Reconnects > plain.Reconnects {
		why := slices.Clone(r.PublisherBreaks)
		for _, s := range r.Subscribers {
			why = append(why, s.Breaks...)
		}
		faults = append(faults, fmt.Sprintf("%d connections broke, and %d of plain's: %q",
			r.Reconnects, plain.Reconnects, why[:min(len(why), 3)]))
	}
	return faults
}

// Quantiles summarises N durations.
type Quantiles struct {
	N                  int
	P50, P90, P99, Max time.Duration
}

// NewQuantiles sorts d and returns its quantiles, all 0 if it is empty.
func NewQuantiles(d []time.Duration) Quantiles {
	if len(d) == 0 {
		return Quantiles{}
	}
	slices.Sort(d)
	at := func(percent int) time.Duration { return d[len(d)*percent/100] }
	return Quantiles{len(d), at(50), at(90), at(99), d[len(d)-1]}
}

// String gives the quantiles in milliseconds.
func (q Quantiles) String() string {
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	return fmt.Sprintf("p50 %.2f ms, p90 %.2f ms, p99 %.2f ms, max %.2f ms", ms(q.P50), ms(q.P90), ms(q.P99), ms(q.Max))
}
