package replay

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/aggregate"
)

// A Survey is the part of a Report that Config.Survey adds.
type Survey struct {
	Windows []WindowReport `json:"windows"` // Windows has the shortest first.
	// Devices lists up to MaxDevices devices, with the most bytes first, and then the sum of the
	// others.
	Devices  []DeviceReport `json:"devices"`
	Timeline Timeline       `json:"timeline"`
	// IsSampled is set if the Windows other than the chosen one were estimated from a part of the capture.
	IsSampled bool `json:"sampled,omitempty"`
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
	others   []WindowReport // others has the results of the other windows, once the replay has finished.
	devices  devices
	timeline Timeline
}

// window returns the batching window that applies, or 0 if there is none.
func (c *Config) window() time.Duration {
	return max(cmp.Or(c.Lane.Window, aggregate.Defaults().Window), 0)
}

// finish ends the survey at the time at which r has ended, and tries the other windows on r's sample.
func (s *survey) finish(r *Replay) error {
	s.timeline.Start = r.first
	s.timeline.carry(r.now, r.Total().Carried)

	sample := r.excerpt()
	sample.cfg.Split = nil
	var reference *sampledCost
	if !sample.isComplete {
		_, chosen, err := sample.tryWindow(r.cfg.window())
		if err != nil {
			return err
		}
		reference = chosen
	}

	for _, ms := range surveyMillis {
		window := ms * time.Millisecond
		if window == r.cfg.window() {
			continue
		}
		result, sampled, err := sample.tryWindow(window)
		if err != nil {
			return err
		}
		if reference != nil {
			result.BytesWire = sampled.scale(window, new(r.cost()), reference)
		}
		s.others = append(s.others, result)
	}
	return nil
}

// tryWindow replays the excerpt in packet mode with the given window.
func (e *excerpt) tryWindow(window time.Duration) (WindowReport, *sampledCost, error) {
	cfg := e.cfg
	cfg.Lane.Window = cmp.Or(window, -1)
	r, costs, err := e.run(cfg, func(r *Replay) []cost { return []cost{r.cost()} }, nil)
	if err != nil {
		return WindowReport{}, nil, fmt.Errorf("with a window of %v: %w", window, err)
	}
	return r.windowReport(), &costs[0], nil
}

// cost returns the cost of packet mode.
func (r *Replay) cost() cost { return newCost(r.link, r.Stats(Up), r.Stats(Down)) }

func (r *Replay) windowReport() WindowReport {
	up, down := r.Stats(Up), r.Stats(Down)
	return WindowReport{
		Window: r.cfg.window(), BytesWire: r.Total().BytesWire,
		MeanWait:    (up.Waited + down.Waited) / time.Duration(max(up.Packets+down.Packets, 1)),
		LongestWait: max(up.Longest, down.Longest),
	}
}

// report adds the Survey to r's report p.
func (s *survey) report(r *Replay, p *Report) {
	chosen := r.windowReport()
	chosen.Chosen = true
	windows := append([]WindowReport{chosen}, s.others...)
	slices.SortFunc(windows, func(a, b WindowReport) int { return cmp.Compare(a.Window, b.Window) })
	p.Survey = &Survey{
		Windows: windows, Devices: s.devices.report(p.BytesWire, r.cfg.Names), Timeline: s.timeline,
		IsSampled: !r.sampler.isComplete(),
	}
}
