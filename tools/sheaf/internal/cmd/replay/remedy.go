package replay

import (
	"fmt"
	"runtime"
	"slices"
	"time"

	"sheaf/tools/internal/parallel"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/forecast"
)

// A remedy lowers the month of the verdict further, in exchange for delay.
type remedy struct {
	window         time.Duration // window is both split.window and split.confirm_window.
	isBridged      bool          // isBridged is set for store and forward.
	hasCertificate bool          // hasCertificate is set if the remedy follows an adoption with the certificate.
	bytes          replay.Range  // bytes is the month with the remedy. Its ends differ only with the certificate.
}

// remedies has the smallest change first. Store and forward has the windows of the manual.
var remedies = []remedy{{window: time.Second}, {window: tolerableWindow}, {window: 10 * time.Second, isBridged: true}}

// label names the month with the remedy.
func (m *remedy) label() string {
	switch {
	case m.isBridged:
		return "with store and forward"
	case m.hasCertificate:
		return "with longer windows as well"
	}
	return "with longer windows"
}

// delay states the price of the remedy.
func (m *remedy) delay() string { return fmt.Sprintf("up to %d s late", m.window/time.Second) }

// step says how to get the remedy.
func (m *remedy) step() step {
	if m.isBridged {
		return newStep("For store and forward, add a broker at the site (see docs/store-and-forward.md).")
	}
	advice := fmt.Sprintf("If clients can wait %d s for each acknowledgement", m.window/time.Second)
	if !m.hasCertificate { // The answer for TLS has no line to spare on a terminal.
		advice += ", lengthen the windows"
	}
	return newStep(advice+" (see docs/lower-the-bill.md):",
		fmt.Sprintf("sudo sheaf set split.window=%v split.confirm_window=%[1]v", m.window))
}

// offersRemedy reports whether the output has room for a remedy. The sites of a fleet would each need their own,
// and a configuration has its windows already.
func (o *options) offersRemedy() bool {
	return o.path == "" && o.sites == "" && !o.check && (!o.json || o.html != "")
}

// candidates returns the remedies that may lower the verdict's month.
func (v *verdict) candidates() []remedy {
	switch {
	case v.hasRange():
		// The model of store and forward covers only unencrypted clients.
		all := slices.DeleteFunc(slices.Clone(remedies), func(m remedy) bool { return m.isBridged })
		for i := range all {
			all[i].hasCertificate = true
		}
		return all
	case v.IsSplit:
		return remedies
	}
	return nil
}

// findRemedy returns the remedy that saves most, or nil. A larger change must save more than replay's error. A range is
// judged by its low end, which stands for typical bodies.
func (r *runner) findRemedy(res result, month forecaster, length time.Duration, bar *progress) *remedy {
	v := res.Verdict
	candidates := v.candidates()
	if !r.opts.offersRemedy() || res.SplitOmitted || len(candidates) == 0 {
		return nil
	}

	runtime.GC() // The next models then reuse the memory of the earlier ones.
	fleets := make([]*forecast.Fleet, len(candidates))
	parts := bar.divide(tryingWindows, len(candidates))
	parallel.Do(len(candidates), func(i int) {
		// A remedy that cannot be forecast, as for a large capture, is not offered.
		fleets[i], _ = month.Repeat(length, candidates[i].apply(*r.forecast.Replay.Split), parts[i])
	})

	least := min(v.Without, v.With)
	if v.hasRange() {
		least = min(least, v.WithCertificate.Low)
	}
	var best *remedy
	for i, m := range candidates {
		bytes, ok := m.monthIn(fleets[i])
		if ok && helps(forecast.Usage{Without: least, With: bytes.Low}) {
			m.bytes = bytes
			least = bytes.Low
			best = &m
		}
	}
	return best
}

// monthIn returns the month of the remedy's forecast. It reports false if f is nil or the remedy applied to no traffic.
func (m *remedy) monthIn(f *forecast.Fleet) (bytes replay.Range, ok bool) {
	switch {
	case f == nil:
		return replay.Range{}, false
	case m.hasCertificate:
		return f.WithCertificate, f.WithCertificate.High > 0
	}
	return exactly(f.With), f.IsSplit
}

// apply returns the settings of split mode with the remedy.
func (m *remedy) apply(split replay.SplitConfig) replay.SplitConfig {
	split.Windows = []replay.SplitWindows{{Window: m.window, ConfirmWindow: m.window}}
	split.StoreAndForward = m.isBridged
	split.TerminateTLS = m.hasCertificate
	return split
}
