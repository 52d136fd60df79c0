package replay

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
)

// A Survey is what a Report tells with Config.Survey.
type Survey struct {
	Windows []WindowReport `json:"windows"` // shortest first
	// Devices are the MaxDevices with most bytes, in that order, and last the others as one.
	Devices  []DeviceReport `json:"devices"`
	Timeline Timeline       `json:"timeline"`
}

// A WindowReport is what a replay with one window came to, all else being the same.
type WindowReport struct {
	Window    time.Duration `json:"window_ns"`
	Chosen    bool          `json:"chosen,omitempty"` // it is that of the Config
	BytesWire uint64        `json:"bytes_wire"`
	// Of a packet for its frame; acknowledgements and pings, which have waits of their own, count too.
	MeanWait    time.Duration `json:"mean_wait_ns"`
	LongestWait time.Duration `json:"longest_wait_ns"`
}

// surveyMillis are the windows that are tried.
var surveyMillis = [...]time.Duration{0, 1, 2, 5, 10, 20, 50, 100}

// A survey gathers a Survey in one pass, so that pipes and interfaces can have one.
type survey struct {
	trials   []*Replay // of the other windows, which get the same packets
	devices  devices
	timeline Timeline
}

func newSurvey(cfg Config) (*survey, error) {
	s := &survey{timeline: Timeline{Step: minStep}}
	chosen := cfg.window()
	cfg.Survey, cfg.Compare, cfg.Split, cfg.Names, cfg.Rebuilt = false, false, nil, nil, nil
	if cfg.Secrets != nil {
		cfg.Secrets = struct{ seal.Source }{cfg.Secrets} // no Forgetter: the others may still ask
	}
	for _, ms := range surveyMillis {
		cfg.Lane.Window = cmp.Or(ms*time.Millisecond, -1)
		if cfg.window() == chosen {
			continue
		}
		trial, err := New(cfg)
		if err != nil {
			return nil, err
		}
		s.trials = append(s.trials, trial)
	}
	return s, nil
}

// window returns the one in force; 0 is none.
func (c *Config) window() time.Duration {
	return max(cmp.Or(c.Lane.Window, aggregate.Defaults().Window), 0)
}

// add takes a packet, borrowed, that has so many records before it.
func (s *survey) add(at time.Duration, records int, packet []byte) error {
	s.timeline.at(at).BytesIn += uint64(len(packet))
	return s.try(func(t *Replay) error {
		t.number = records
		return t.Add(at, packet)
	})
}

// finish ends the survey where r has ended.
func (s *survey) finish(r *Replay) error {
	s.timeline.Start = r.first
	s.timeline.carry(r.now, r.Total().Carried)
	return s.try(func(t *Replay) error {
		t.end = r.end
		return t.Finish()
	})
}

// try takes a step in each trial.
func (s *survey) try(step func(*Replay) error) error {
	for _, t := range s.trials {
		if err := step(t); err != nil {
			return fmt.Errorf("with a window of %v: %w", t.cfg.window(), err)
		}
	}
	return nil
}

// report gives p, which is about r, its Survey. What came out different in a trial is its Fault.
func (s *survey) report(r *Replay, p *Report) {
	p.Survey = &Survey{Devices: s.devices.report(p.BytesWire, r.cfg.Names), Timeline: s.timeline}
	for _, t := range append([]*Replay{r}, s.trials...) {
		up, down := t.Stats(Up), t.Stats(Down)
		p.Survey.Windows = append(p.Survey.Windows, WindowReport{
			Window: t.cfg.window(), Chosen: t == r, BytesWire: t.Total().BytesWire,
			MeanWait:    (up.Waited + down.Waited) / time.Duration(max(up.Packets+down.Packets, 1)),
			LongestWait: max(up.Longest, down.Longest),
		})
		if t != r && t.Worst != "" && p.Exact() {
			p.Fault = fmt.Sprintf("with a window of %v: %s", t.cfg.window(), t.Worst)
		}
	}
	slices.SortFunc(p.Survey.Windows, func(a, b WindowReport) int { return cmp.Compare(a.Window, b.Window) })
}
