//go:build linux

package simulate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
)

// significance is the chance below which a change is not put down to noise. It is small because the table has about
// a hundred rows. Fourteen scenarios that are worse reach it, if none is better.
const significance = 1e-4

// A qualityFigure is a figure that the table compares.
type qualityFigure struct {
	name      string
	of        func(figures) float64
	summarise func([]float64) float64
	// Two values count as equal if they differ by at most this share of the smaller one, or by at most this amount.
	share, amount float64
}

var qualityFigures = []qualityFigure{
	{"delay in ms (median)", func(f figures) float64 { return f.Delay * 1000 }, medianOf, 0.05, 5},
	{"wills (sum)", func(f figures) float64 { return float64(f.Wills) }, sumOf, 0, 0},
	{"lost messages (sum)", func(f figures) float64 { return float64(f.Lost) }, sumOf, 0, 0},
	{"bytes after set-up (median)", func(f figures) float64 { return float64(f.Bytes) }, medianOf, 0.03, 100},
	{"bytes of set-up (median)", func(f figures) float64 { return float64(f.SetUpBytes) }, medianOf, 0.03, 100},
	{"bytes that faults drop (sum)", func(f figures) float64 { return float64(f.DroppedBytes) }, sumOf, 0.03, 100},
}

func sumOf(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}

func medianOf(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// change returns by how much a value is worse than its reference. It is relative, so that large scenarios do not
// outweigh small ones, and lies between -1 and 1.
func (f qualityFigure) change(value, reference float64) float64 {
	if math.Abs(value-reference) <= max(f.share*min(value, reference), f.amount) {
		return 0
	}
	return (value - reference) / (value + reference + 1)
}

// A trend is the result of comparing a figure in all scenarios of a class.
type trend string

const (
	noTrend     trend = ""
	trendWorse  trend = "WORSE"
	trendBetter trend = "better"
)

// A pairing compares the values of a figure with their references, scenario by scenario.
type pairing struct {
	changes       []float64
	worse, better int
	trend         trend
}

func (f qualityFigure) pair(values, references []float64) (p pairing) {
	var opposite []float64
	for i := range values {
		change := f.change(values[i], references[i])
		p.changes, opposite = append(p.changes, change), append(opposite, -change)
		switch {
		case change > 0:
			p.worse++
		case change < 0:
			p.better++
		}
	}
	switch {
	case signedRankChance(p.changes) < significance:
		p.trend = trendWorse
	case signedRankChance(opposite) < significance:
		p.trend = trendBetter
	}
	return p
}

// A qualityRow has one figure of one class. Each of its slices has a value for each scenario.
type qualityRow struct {
	figure qualityFigure
	class  string
	names  []string

	now, release, control, releaseControl []float64

	withRelease, withControl pairing
	// ofControls compares the control with that of the release. No gateway takes part in either.
	ofControls pairing
}

// A qualityTable compares the measurements of today's code with the control and with a release.
type qualityTable struct {
	release string
	rows    []qualityRow
}

// newQualityTable returns the table for a measurement of each stored case. It leaves out the empty classes.
func newQualityTable(stored baseline, now []measurement) qualityTable {
	table := qualityTable{release: stored.Release}
	for _, f := range qualityFigures {
		for _, class := range qualityClasses {
			r := qualityRow{figure: f, class: class.name}
			for i, c := range stored.Cases {
				if class.has(c) {
					r.names = append(r.names, c.name())
					r.now, r.control = append(r.now, f.of(now[i].Sheaf)), append(r.control, f.of(now[i].Control))
					r.release, r.releaseControl = append(r.release, f.of(c.Sheaf)), append(r.releaseControl, f.of(c.Control))
				}
			}
			if len(r.names) == 0 {
				continue
			}
			r.withRelease, r.withControl, r.ofControls = f.pair(r.now, r.release), f.pair(r.now, r.control), f.pair(r.control, r.releaseControl)
			table.rows = append(table.rows, r)
		}
	}
	return table
}

func (t qualityTable) String() string {
	var b strings.Builder
	b.WriteString("A comparison counts the scenarios that are now worse, and those that are better. It is marked if chance does not explain that.\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for i, r := range t.rows {
		if i == 0 || r.figure.name != t.rows[i-1].figure.name {
			fmt.Fprintf(w, "\n%s\tscenarios\tcontrol\t%s\tnow\tagainst the control\tagainst %[2]s\n", r.figure.name, t.release)
		}
		summary := r.figure.summarise
		fmt.Fprintf(w, "  %s\t%d\t%.0f\t%.0f\t%.0f\t%s\t%s\n", r.class, len(r.names),
			summary(r.control), summary(r.release), summary(r.now), strings.ToLower(r.withControl.String()), r.withRelease)
	}
	must(w.Flush())
	return b.String()
}

func (p pairing) String() string {
	return strings.TrimSpace(fmt.Sprintf("%d:%d %s", p.worse, p.better, p.trend))
}

// failures describes each row that has become worse, or that can no longer be compared. To be worse than the control
// is no failure, because sheaf trades delay for bytes, and the control has no gateways that could fail.
func (t qualityTable) failures() (all []string) {
	for _, r := range t.rows {
		if r.ofControls.trend != noTrend {
			all = append(all, fmt.Sprintf("%s, %s: the control has changed (%v), so the simulated hosts or links are not those of %s",
				r.class, r.figure.name, r.ofControls, t.release))
		}
		if r.withRelease.trend == trendWorse {
			all = append(all, fmt.Sprintf("%s, %s: worse than %s in %d scenarios and better in %d; most of all in %s",
				r.class, r.figure.name, t.release, r.withRelease.worse, r.withRelease.better, r.worstScenarios()))
		}
	}
	return all
}

// worstScenarios describes the three scenarios that have lost most since the release.
func (r qualityRow) worstScenarios() string {
	order := make([]int, len(r.names))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(r.withRelease.changes[b], r.withRelease.changes[a]) })
	var worst []string
	for _, i := range order[:3] {
		worst = append(worst, fmt.Sprintf("%s (from %.0f to %.0f)", r.names[i], r.release[i], r.now[i]))
	}
	return strings.Join(worst, ", ")
}
