//go:build !slim

package replay

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// These are the dimensions of a chart's plot area, in the units of its viewBox.
const chartWidth, chartHeight = 380, 150

// A chart is a line of points, or bars. Its origin is where the axes meet, so that Y is 0 or less.
type chart struct {
	Title, Axis, Class string
	XTicks, YTicks     []chartMark
	Points, Bars       []chartMark
	BarWidth           float64
}

// A chartMark is a labelled position in a chart.
type chartMark struct {
	X, Y float64
	Text string
}

// scaled maps v from the range 0..whole to 0..length, rounded to one decimal.
func scaled(v, whole, length float64) float64 {
	if whole <= 0 {
		return 0
	}
	return math.Round(10*length*v/whole) / 10
}

// tickStep returns the smallest step of 1, 2 or 5 times a power of ten that reaches top in five
// ticks.
func tickStep(top float64) float64 {
	power := math.Pow10(int(math.Floor(math.Log10(top / 5))))
	for _, n := range []float64{1, 2, 5} {
		if 5*n*power >= top {
			return n * power
		}
	}
	return 10 * power
}

// fit adds a vertical axis from 0 to least or more, and converts the marks' Y values to positions.
func (c *chart) fit(marks []chartMark, least float64, text func(float64) string) {
	top := least
	for _, m := range marks {
		top = max(top, m.Y)
	}
	step := tickStep(top)
	ticks := math.Ceil(top / step)
	for i := 0.0; i <= ticks; i++ {
		c.YTicks = append(c.YTicks, chartMark{
			Y:    -scaled(i, ticks, chartHeight),
			Text: strings.Replace(text(i*step), ".0 ", " ", 1),
		})
	}
	for i, m := range marks {
		marks[i].Y = -scaled(m.Y, ticks*step, chartHeight)
		marks[i].Text = m.Text + ": " + text(m.Y)
	}
}

// windowText writes a window in milliseconds, without the unit.
func windowText(d time.Duration) string { return fmt.Sprint(float64(d) / float64(time.Millisecond)) }

// windowCharts plots bytes and delay against the batching window. The axis is logarithmic, because
// the curves change most at short windows.
func windowCharts(windows []replay.WindowReport) []chart {
	bytes := chart{Title: "Bytes with sheaf", Axis: "window, ms", Class: "after"}
	waits := chart{Title: "Mean added delay per packet", Axis: bytes.Axis, Class: "wait"}
	place := func(w replay.WindowReport) float64 { return math.Log1p(1000 * w.Window.Seconds()) }
	for _, w := range windows {
		x := scaled(place(w), place(windows[len(windows)-1]), chartWidth)
		text := windowText(w.Window)
		if n := len(bytes.XTicks); n == 0 || x-bytes.XTicks[n-1].X > 20 {
			bytes.XTicks = append(bytes.XTicks, chartMark{X: x, Text: text})
		}
		bytes.Points = append(bytes.Points, chartMark{x, float64(w.BytesWire), text + " ms"})
		waits.Points = append(waits.Points, chartMark{x, float64(w.MeanWait), text + " ms"})
	}
	waits.XTicks = bytes.XTicks
	bytes.fit(bytes.Points, 5, display.Size)
	waits.fit(waits.Points, float64(time.Millisecond), func(v float64) string {
		return display.Milliseconds(time.Duration(v))
	})
	return []chart{bytes, waits}
}

// timelineCharts plots the byte rate over time, without and with sheaf.
func timelineCharts(t *replay.Timeline) []chart {
	steps := float64(max(len(t.Steps), 1))
	length := steps * t.Step.Seconds()
	unit := "seconds"
	for _, larger := range []struct {
		unit string
		of   float64
	}{{"minutes", 60}, {"hours", 60}, {"days", 24}} {
		if length < 3*larger.of {
			break
		}
		length = length / larger.of
		unit = larger.unit
	}
	before := chart{Title: "Without sheaf", Axis: unit, Class: "before", BarWidth: scaled(0.85, steps, chartWidth)}
	for at := 0.0; at <= length; at += tickStep(length) {
		before.XTicks = append(before.XTicks, chartMark{
			X:    scaled(at, length, chartWidth),
			Text: fmt.Sprintf("%.6g", at),
		})
	}
	after := before
	after.Title = "With sheaf"
	after.Class = "after"
	for i, s := range t.Steps {
		x := scaled(float64(i), steps, chartWidth)
		text := fmt.Sprintf("at %.4g %s", length*float64(i)/steps, unit)
		before.Bars = append(before.Bars, chartMark{X: x, Y: float64(s.BytesIn) / t.Step.Seconds(), Text: text})
		after.Bars = append(after.Bars, chartMark{X: x, Y: s.BytesWire / t.Step.Seconds(), Text: text})
	}
	rate := func(v float64) string { return display.Size(v) + "/s" }
	top := 5.0 // Both charts have the same scale, so that their bars can be compared.
	for _, m := range slices.Concat(before.Bars, after.Bars) {
		top = max(top, m.Y)
	}
	before.fit(before.Bars, top, rate)
	after.fit(after.Bars, top, rate)
	return []chart{before, after}
}
