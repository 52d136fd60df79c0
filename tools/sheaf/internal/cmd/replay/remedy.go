package replay

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/replay/parallel"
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

// step says how to get the remedy, and at what price.
func (m *remedy) step() step {
	const exemption = "split.urgent exempts topics"
	seconds := m.window / time.Second
	if m.isBridged {
		return newStep(fmt.Sprintf("If every message may be %d s late, also a request at QoS 0, add a broker at the site. "+
			"%s (see docs/store-and-forward.md).", seconds, exemption))
	}

	text := fmt.Sprintf("If every message and acknowledgement may be %d s late, also a request at QoS 0, set the windows. "+
		"%s (see docs/lower-the-bill.md):", seconds, exemption)
	return newStep(text, fmt.Sprintf("sudo sheaf set split.window=%v split.confirm_window=%[1]v", m.window))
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
	case len(v.brokers) == 0 && len(v.others) > 0: // The bytes of an unknown protocol wait for no window.
		return nil
	case v.IsSplit:
		return slices.Clone(remedies)
	}
	return nil
}

// addRemedy gives a verdict the remedy that saves most, if there is one, or says why none could be tried.
func (r *runner) addRemedy(v *verdict, bar *progress) {
	if !r.opts.offersRemedy() {
		return
	}
	var err error
	v.remedy, err = v.findRemedy(bar)
	if err != nil {
		v.Assumptions = append(v.Assumptions, fmt.Sprintf("No message may be late. Longer windows could not be tried: %v.", err))
	}
}

// findRemedy returns the remedy that saves most, or nil. A larger change must save more than replay's error. A range is
// judged by its low end, which stands for typical bodies.
func (v *verdict) findRemedy(bar *progress) (*remedy, error) {
	candidates := v.candidates()
	if len(candidates) == 0 {
		return nil, nil
	}

	runtime.GC() // The next models then reuse the memory of the earlier ones.
	parts := bar.divide(tryingWindows, len(candidates))
	errs := make([]error, len(candidates))
	try := func(i int) {
		var f *forecast.Fleet
		f, errs[i] = v.Repeat(candidates[i].trial(), parts[i])
		if errs[i] == nil {
			candidates[i].bytes = candidates[i].monthIn(f)
		}
	}

	// The shortest windows cost at least as much as the longer ones, so they cannot win where store and forward does.
	larger := candidates[1:]
	parallel.Do(len(larger), func(i int) { try(1 + i) })
	if m := v.bestOf(larger); m != nil && m.isBridged && m.saves(larger[0].bytes.Low) {
		return m, nil
	}
	try(0)
	if m := v.bestOf(candidates); m != nil {
		return m, nil
	}
	return nil, cmp.Or(errs...)
}

// bestOf returns the last of the remedies that saves on all before it, or nil.
func (v *verdict) bestOf(tried []remedy) (best *remedy) {
	least := min(v.Without, v.With)
	if v.hasRange() {
		least = min(least, v.WithCertificate.Low)
	}
	for _, m := range tried {
		if m.saves(least) {
			least = m.bytes.Low
			best = &m
		}
	}
	return best
}

// saves reports whether the remedy has a month, which is below the given one by more than replay's error.
func (m *remedy) saves(month uint64) bool {
	return m.bytes.Low > 0 && helps(forecast.Usage{Without: month, With: m.bytes.Low})
}

// monthIn returns the month of the remedy's forecast, or zero if the remedy applied to no traffic.
func (m *remedy) monthIn(f *forecast.Fleet) replay.Range {
	switch {
	case m.hasCertificate:
		return f.WithCertificate
	case f.IsSplit:
		return exactly(f.With)
	}
	return replay.Range{}
}

// trial returns the setting of split mode with the remedy.
func (m *remedy) trial() forecast.Trial {
	return forecast.Trial{
		Window: m.window, ConfirmWindow: m.window, StoreAndForward: m.isBridged, TerminateTLS: m.hasCertificate,
	}
}
