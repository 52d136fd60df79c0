package replay

import (
	"math"
	"slices"
	"sync"
	"time"

	"sheaf/tools/replay/internal/splitmodel"
)

// A Sample predicts other settings of split mode for a capture of any length, in bounded time and memory. If the
// capture is small, the Sample has all of it and the predictions are exact. Otherwise it has blocks from all parts of
// the capture, and scales their cost by that of the finished replay.
type Sample struct {
	excerpt
	report    *Report
	additions rangeAdditions
	// whole and reference have the costs with the replay's own setting, without and with TLS termination.
	whole     map[bool][]cost
	reference map[bool]func() ([]sampledCost, error)
}

// A Trial is a setting of split mode that a Sample predicts. Its fields are like those of [SplitConfig].
type Trial struct {
	SplitWindows
	StoreAndForward bool
	// TerminateTLS predicts Report.Terminated instead of Report.Split.
	TerminateTLS bool
}

// Sample returns the sample of a finished replay. It returns nil without Config.Sampled, or if no setting of split mode
// was predicted. The Sample does not keep the Replay alive.
func (r *Replay) Sample() *Sample {
	if !r.cfg.Sampled || r.split == nil || len(r.split.links) == 0 {
		return nil
	}

	s := &Sample{
		excerpt: r.excerpt(), report: r.Report("", nil), additions: r.split.terminated.additions(),
		whole: make(map[bool][]cost), reference: make(map[bool]func() ([]sampledCost, error)),
	}
	for _, terminates := range []bool{false, true} {
		own := Trial{r.cfg.Split.Windows[0], r.cfg.Split.StoreAndForward, terminates}
		s.whole[terminates] = r.split.costs(terminates)
		s.reference[terminates] = sync.OnceValues(func() ([]sampledCost, error) {
			_, costs, err := s.measure(own, nil)
			return costs, err
		})
	}
	return s
}

// Try returns a Report whose Split or Terminated has the result of a trial. If that is an estimate, only the windows and
// BytesWire of Split are set. progress, if set, receives the number of packets that are done, and their total.
//
// Several calls may run at the same time, if the parsers and the functions of the replay's Config allow that.
func (s *Sample) Try(t Trial, progress func(done, total uint64)) (*Report, error) {
	tried, costs, err := s.measure(t, progress)
	if err != nil {
		return nil, err
	}
	if s.isComplete {
		return tried, nil
	}

	reference, err := s.reference[t.TerminateTLS]()
	if err != nil {
		return nil, err
	}
	var bytes []uint64
	for _, whole := range s.whole[t.TerminateTLS] {
		k := mostSimilar(reference, &whole)
		bytes = append(bytes, costs[k].scale(t.Window, &whole, &reference[k]))
	}

	p := new(*s.report)
	p.Split = nil
	p.Terminated = Range{}
	switch {
	case t.TerminateTLS && tried.Terminated.High > 0:
		p.Terminated = s.additions.apply(bytes[splitmodel.Typical], bytes[splitmodel.Incompressible])
	case !t.TerminateTLS && len(tried.Split) > 0:
		p.Split = []SplitReport{{t.SplitWindows, Carried{BytesWire: bytes[0]}}}
	}
	return p, nil
}

// mostSimilar returns the index of the sampled cost whose packets compress most like those of the whole capture. If the
// capture was decrypted, one guess about the sample's TLS records suits both ends of the range.
func mostSimilar(sampled []sampledCost, whole *cost) (index int) {
	perPacket := func(c *cost) float64 { return c.content / max(c.encoded, 1) }
	distance := func(i int) float64 { return math.Abs(perPacket(&sampled[i].all) - perPacket(whole)) }
	for i := range sampled {
		if distance(i) < distance(index) {
			index = i
		}
	}
	return index
}

// measure returns the report and the costs of the sample in a trial.
func (s *Sample) measure(t Trial, progress func(done, total uint64)) (*Report, []sampledCost, error) {
	split := *s.cfg.Split
	split.Windows = []SplitWindows{t.SplitWindows}
	split.StoreAndForward = t.StoreAndForward
	split.TerminateTLS = t.TerminateTLS
	split.Only = true
	split.MaxLargeBytes = 0 // The sample is bounded already, and may have a higher share of large messages than the capture.
	split.onlyTerminated = t.TerminateTLS
	split.hasCuts = !s.isComplete
	cfg := s.cfg
	cfg.Split = &split
	if t.TerminateTLS && split.hasCuts {
		cfg.Secrets = nil // Records after a cut cannot be decrypted, but stand-ins for all of them cost much the same.
	}

	r, costs, err := s.run(cfg, func(r *Replay) []cost { return r.split.costs(t.TerminateTLS) }, progress)
	if err != nil {
		return nil, nil, err
	}
	return r.Report("", nil), costs, nil
}

// An excerpt holds what is needed to replay the blocks of a finished replay's sampler again, one after another.
type excerpt struct {
	cfg        Config // cfg asks only for the bytes on the link.
	blocks     []block
	isComplete bool
	// These are the fields of the Replay.
	end, period time.Duration
}

func (r *Replay) excerpt() excerpt {
	c := &r.cfg
	return excerpt{
		cfg: Config{
			Lane: c.Lane, Secrets: c.Secrets, Link: c.Link, Overhead: c.Overhead, Broker: c.Broker, Split: c.Split,
			MaxFlows: c.MaxFlows, Period: c.Period, SkipDecoding: true,
		},
		blocks: r.sampler.blocks, isComplete: r.sampler.isComplete(), end: r.end, period: r.period,
	}
}

// run replays the excerpt, and returns the costs that costsOf finds. An incomplete one needs a second replay for the cost
// of its first block.
func (e *excerpt) run(
	cfg Config, costsOf func(*Replay) []cost, progress func(done, total uint64),
) (*Replay, []sampledCost, error) {
	all, err := e.replay(cfg, e.blocks, progress)
	if err != nil {
		return nil, nil, err
	}
	var costs []sampledCost
	for _, c := range costsOf(all) {
		costs = append(costs, sampledCost{all: c})
	}
	if e.isComplete {
		return all, costs, nil
	}

	first, err := e.replay(cfg, e.blocks[:1], nil)
	if err != nil {
		return nil, nil, err
	}
	for i, c := range costsOf(first) {
		costs[i].first = c
	}
	return all, costs, nil
}

// replay returns a finished replay of some blocks. A complete excerpt also has the capture's end and period.
func (e *excerpt) replay(cfg Config, blocks []block, progress func(done, total uint64)) (*Replay, error) {
	end := time.Duration(0)
	period := func(length time.Duration) time.Duration { return length }
	if e.isComplete {
		end = e.end
		period = func(time.Duration) time.Duration { return e.period }
	}
	if cfg.Period != nil {
		cfg.Period = period
	}
	r, err := New(cfg)
	if err != nil {
		return nil, err
	}

	packets := slices.Concat(blocks...)
	at := time.Duration(0)
	for i, p := range packets {
		at += p.pause
		if err := r.Add(at, p.data); err != nil {
			return nil, err
		}
		if progress != nil {
			progress(uint64(i), uint64(len(packets)))
		}
	}
	return r, r.FinishAt(end)
}
