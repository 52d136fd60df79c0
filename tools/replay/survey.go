package replay

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
)

// A Survey is the part of a Report that Config.Survey adds.
type Survey struct {
	Windows []WindowReport `json:"windows"` // Windows has the shortest first.
	// Devices lists up to MaxDevices devices, with the most bytes first, and then the sum of the
	// others.
	Devices  []DeviceReport `json:"devices"`
	Timeline Timeline       `json:"timeline"`
}

// A WindowReport is the result of a replay that differs only in its window.
type WindowReport struct {
	Window    time.Duration `json:"window_ns"`
	Chosen    bool          `json:"chosen,omitempty"` // Chosen marks the window of the Config.
	BytesWire uint64        `json:"bytes_wire"`
	// These are the waits of packets for their frames. They include acknowledgements and pings, which
	// have delays of their own.
	MeanWait    time.Duration `json:"mean_wait_ns"`
	LongestWait time.Duration `json:"longest_wait_ns"`
}

// surveyMillis are the windows that are tried.
var surveyMillis = [...]time.Duration{0, 1, 2, 5, 10, 20, 50, 100}

// A survey gathers a Survey in one pass, so that it also works on pipes and interfaces.
type survey struct {
	trials   []*Replay // trials replays the same packets with the other windows.
	devices  devices
	timeline Timeline
}

func newSurvey(cfg Config) (*survey, error) {
	s := &survey{timeline: Timeline{Step: minStep}}
	chosen := cfg.window()
	cfg.SkipDecoding = true
	cfg.Survey = false
	cfg.Compare = false
	cfg.Split = nil
	cfg.Names = nil
	cfg.Rebuilt = nil
	cfg.Observe = nil
	cfg.Flushed = nil
	if cfg.Secrets != nil {
		cfg.Secrets = struct{ seal.Source }{cfg.Secrets} // This hides Forget, because other trials still need the keys.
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

// window returns the batching window that applies, or 0 if there is none.
func (c *Config) window() time.Duration {
	return max(cmp.Or(c.Lane.Window, aggregate.Defaults().Window), 0)
}

// add takes a packet, which is borrowed for the call, and the number of records before it.
func (s *survey) add(at time.Duration, records int, packet []byte) error {
	s.timeline.at(at).BytesIn += uint64(len(packet))
	return s.try(func(t *Replay) error {
		t.number = records
		return t.Add(at, packet)
	})
}

// finish ends the survey at the time at which r has ended.
func (s *survey) finish(r *Replay) error {
	s.timeline.Start = r.first
	s.timeline.carry(r.now, r.Total().Carried)
	return s.try(func(t *Replay) error {
		return t.FinishAt(r.end)
	})
}

// try applies one step of the replay to each trial.
func (s *survey) try(step func(*Replay) error) error {
	for _, t := range s.trials {
		if err := step(t); err != nil {
			return fmt.Errorf("with a window of %v: %w", t.cfg.window(), err)
		}
	}
	return nil
}

// report adds the Survey to r's report p.
func (s *survey) report(r *Replay, p *Report) {
	p.Survey = &Survey{Devices: s.devices.report(p.BytesWire, r.cfg.Names), Timeline: s.timeline}
	for _, t := range append([]*Replay{r}, s.trials...) {
		up, down := t.Stats(Up), t.Stats(Down)
		p.Survey.Windows = append(p.Survey.Windows, WindowReport{
			Window: t.cfg.window(), Chosen: t == r, BytesWire: t.Total().BytesWire,
			MeanWait:    (up.Waited + down.Waited) / time.Duration(max(up.Packets+down.Packets, 1)),
			LongestWait: max(up.Longest, down.Longest),
		})
	}
	slices.SortFunc(p.Survey.Windows, func(a, b WindowReport) int { return cmp.Compare(a.Window, b.Window) })
}
