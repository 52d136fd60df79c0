package replay

import (
	"fmt"
	"time"

	"sheaf/tools/internal/parallel"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/forecast"
)

// A remedy lowers the month of the verdict further, in exchange for delay.
type remedy struct {
	window    time.Duration // window is both split.window and split.confirm_window.
	isBridged bool          // isBridged is set for store and forward.
	bytes     uint64        // bytes is the month with the remedy.
}

// remedies has the smallest change first. Store and forward has the windows of the manual.
var remedies = []remedy{{window: time.Second}, {window: tolerableWindow}, {window: 10 * time.Second, isBridged: true}}

// label names the month with the remedy.
func (m *remedy) label() string {
	if m.isBridged {
		return "with store and forward"
	}
	return "with longer windows"
}

// delay states the price of the remedy.
func (m *remedy) delay() string { return fmt.Sprintf("up to %d s late", m.window/time.Second) }

// step says how to get the remedy.
func (m *remedy) step() string {
	if m.isBridged {
		return "For store and forward, add a broker at the site (see docs/store-and-forward.md)."
	}
	return fmt.Sprintf("If clients can wait %d s for each acknowledgement, lengthen the windows (see docs/lower-the-bill.md):\n"+
		"  sudo sheaf set split.window=%[1]ds split.confirm_window=%[1]ds", m.window/time.Second)
}

// offersRemedy reports whether the output has room for a remedy. The sites of a fleet would each need their own,
// and a configuration has its windows already.
func (o *options) offersRemedy() bool {
	return o.path == "" && o.sites == "" && !o.check && (!o.json || o.html != "")
}

// findRemedy returns the remedy that saves most, or nil. A larger change must save more than replay's error.
func (r *runner) findRemedy(res result, month forecaster, length time.Duration, bar *progress) *remedy {
	v := res.Verdict
	if !r.opts.offersRemedy() || !v.IsSplit || v.hasRange() || res.SplitOmitted {
		return nil
	}

	fleets := make([]*forecast.Fleet, len(remedies))
	parts := bar.divide(tryingWindows, len(remedies))
	parallel.Do(len(remedies), func(i int) {
		// A remedy that cannot be forecast, as for a large capture, is not offered.
		fleets[i], _ = month.Repeat(length, remedies[i].apply(*r.forecast.Replay.Split), parts[i])
	})

	var best *remedy
	least := min(v.Without, v.With)
	for i, m := range remedies {
		fleet := fleets[i]
		if fleet != nil && fleet.IsSplit && helps(forecast.Usage{Without: least, With: fleet.With}) {
			m.bytes = fleet.With
			least = fleet.With
			best = &m
		}
	}
	return best
}

// apply returns the settings of split mode with the remedy.
func (m *remedy) apply(split replay.SplitConfig) replay.SplitConfig {
	split.Windows = []replay.SplitWindows{{Window: m.window, ConfirmWindow: m.window}}
	split.StoreAndForward = m.isBridged
	split.TerminateTLS = false
	return split
}
