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

// significance is the chance below which a change is not put down to noise. It is small because the table has more
// than a hundred rows. Fourteen scenarios that are worse reach it, if none is better.
const significance = 1e-4

// A qualityFigure is a figure that the table compares.
type qualityFigure struct {
	name      string
	of        func(figures) float64
	summarise func([]float64) float64
	// Two values count as equal if they differ by at most this share of the smaller one, or by at most this amount.
	share, amount float64
	// isPriceOfDelivery is set if the figure grows when more messages arrive.
	isPriceOfDelivery bool
}

var qualityFigures = []qualityFigure{
	{"delay in ms (median)", func(f figures) float64 { return f.Delay * 1000 }, medianOf, 0.05, 5, true},
	{"wills (sum)", func(f figures) float64 { return float64(f.Wills) }, sumOf, 0, 0, false},
	{"lost messages (sum)", func(f figures) float64 { return float64(f.Lost) }, sumOf, 0, 0, false},
	{"bytes after set-up (median)", func(f figures) float64 { return float64(f.Bytes) }, medianOf, 0.03, 100, true},
	{"bytes of set-up (median)", func(f figures) float64 { return float64(f.SetUpBytes) }, medianOf, 0.03, 100, false},
	{"bytes that faults drop (sum)", func(f figures) float64 { return float64(f.DroppedBytes) }, sumOf, 0.03, 100, true},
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

func (f qualityFigure) summary(runs []figures) float64 {
	var values []float64
	for _, run := range runs {
		values = append(values, f.of(run))
	}
	return f.summarise(values)
}

// change returns by how much the figure of a run is worse than that of a reference run. It is relative, so that large
// scenarios do not outweigh small ones, and lies between -1 and 1.
func (f qualityFigure) change(run, reference figures) float64 {
	is, was := f.of(run), f.of(reference)
	isSmall := math.Abs(is-was) <= max(f.share*min(is, was), f.amount)
	// To lose messages is no saving, and to deliver them is no waste.
	followsDelivery := f.isPriceOfDelivery && cmp.Compare(is, was) == cmp.Compare(reference.Lost, run.Lost)
	if isSmall || followsDelivery {
		return 0
	}
	return (is - was) / (is + was + 1)
}

// A trend is the result of comparing a figure in all scenarios of a class.
type trend string

const (
	noTrend     trend = ""
	trendWorse  trend = "WORSE"
	trendBetter trend = "better"
)

// A pairing compares a figure in some runs with that in their references, scenario by scenario.
type pairing struct {
	changes       []float64
	worse, better int
	trend         trend
}

func (f qualityFigure) pair(runs, references []figures) (p pairing) {
	var opposite []float64
	for i := range runs {
		change := f.change(runs[i], references[i])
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

// A qualityRow has one figure of one class. Each of its slices has an element for each scenario.
type qualityRow struct {
	figure qualityFigure
	class  string
	names  []string

	now, release, control, releaseControl []figures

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
					r.now, r.control = append(r.now, now[i].Sheaf), append(r.control, now[i].Control)
					r.release, r.releaseControl = append(r.release, c.Sheaf), append(r.releaseControl, c.Control)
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
		summary := r.figure.summary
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
		worst = append(worst, fmt.Sprintf("%s (from %.0f to %.0f)", r.names[i], r.figure.of(r.release[i]), r.figure.of(r.now[i])))
	}
	return strings.Join(worst, ", ")
}
