package check

import (
	"fmt"
	"slices"
	"time"
)

// Counts are of deliveries, to one subscriber or to all.
type Counts struct {
	Received   int // whatever came
	Lost       int // sent, not in doubt, and never came as it was sent
	Duplicated int // came again
	Corrupted  int // came, and was never sent
	Disordered int // came first after a later one of its publisher
	Reconnects int // connections that broke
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

// A Subscriber is one's part of a report.
type Subscriber struct {
	Name string
	Counts
	Breaks []string // why its connections broke
}

// A Report says what became of the messages of a [History].
type Report struct {
	Sent            int      // messages
	InDoubt         int      // of these, not acknowledged
	PublisherBreaks []string // why publishers' connections broke
	Counts                   // of all subscribers; the reconnects of publishers too
	Subscribers     []Subscriber
	Latency         Quantiles     // of each message's first delivery to each subscriber
	Last            Quantiles     // of each message, to the last of its subscribers
	Pause           time.Duration // the longest between two deliveries to a subscriber
}

// String gives the sums in one line.
func (r *Report) String() string {
	return fmt.Sprintf("%d sent, %d in doubt; %v; %v; longest pause %v", r.Sent, r.InDoubt, r.Counts, r.Latency, r.Pause.Round(time.Millisecond))
}

// A Guarantee is what a protocol promises when a connection breaks. While none does, each
// delivers exactly once; none may ever corrupt or disorder.
type Guarantee int

// The guarantees, as in MQTT 3.1.1 section 4.3.
const (
	AtMostOnce  Guarantee = iota // may lose
	AtLeastOnce                  // may duplicate
	ExactlyOnce                  // neither
)

// Faults returns what the guarantee does not allow, a line for each subscriber. A run in
// which nothing arrived proves nothing, and is a fault too.
func (r *Report) Faults(g Guarantee) (faults []string) {
	if r.Received == 0 {
		faults = append(faults, "nothing arrived")
	}
	if r.InDoubt > len(r.PublisherBreaks) {
		faults = append(faults, fmt.Sprintf("%d not acknowledged, with %d reconnects of publishers", r.InDoubt, len(r.PublisherBreaks)))
	}
	for _, s := range r.Subscribers {
		mayLose := g == AtMostOnce && s.Reconnects+len(r.PublisherBreaks) > 0
		mayRepeat := g == AtLeastOnce && s.Reconnects > 0
		damaged := s.Corrupted > 0 || s.Disordered > 0
		miscounted := s.Lost > 0 && !mayLose || s.Duplicated > 0 && !mayRepeat
		if damaged || miscounted {
			faults = append(faults, fmt.Sprintf("%s: %v", s.Name, s.Counts))
		}
	}
	return faults
}

// Beyond returns the Faults, and one more if more connections broke than in a run like it
// over plain forwarding. So where none broke there, nothing is excused here.
func (r *Report) Beyond(plain *Report, g Guarantee) []string {
	faults := r.Faults(g)
	if r.Reconnects > plain.Reconnects {
		why := slices.Clone(r.PublisherBreaks)
		for _, s := range r.Subscribers {
			why = append(why, s.Breaks...)
		}
		faults = append(faults, fmt.Sprintf("%d connections broke, and %d of plain's: %q", r.Reconnects, plain.Reconnects, why[:min(len(why), 3)]))
	}
	return faults
}

// Quantiles tell of N durations.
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
