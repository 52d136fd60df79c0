//go:build linux

package bench

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// A linkCell is one row of the link matrix.
type linkCell struct {
	profile                 sites.Profile
	load                    sites.MatrixLoad
	plain, wireguard, sheaf linkResult
	round                   int      // round counts from 1 in a cell that is repeated, and is otherwise zero.
	ratios                  []string // ratios has the download ratio of each round, if the cell was repeated.
}

func (c *linkCell) downloadRatio() float64 {
	return float64(c.sheaf.Downloaded) / float64(c.plain.Downloaded)
}

// medianRounds replaces each run of equal cells by the one with the median download ratio.
func medianRounds(cells []*linkCell) (medians []*linkCell) {
	for len(cells) > 0 {
		n := 1
		for n < len(cells) && cells[n].profile == cells[0].profile && cells[n].load == cells[0].load {
			n++
		}
		median := slices.SortedFunc(slices.Values(cells[:n]), func(a, b *linkCell) int { return cmp.Compare(a.downloadRatio(), b.downloadRatio()) })[n/2]
		for _, c := range cells[:n] {
			if n > 1 {
				median.ratios = append(median.ratios, strconv.FormatFloat(c.downloadRatio(), 'f', 2, 64))
			}
		}
		medians, cells = append(medians, median), cells[n:]
	}
	return medians
}

// results returns the cell's results in the order of linkWays.
func (c *linkCell) results() []*linkResult { return []*linkResult{&c.plain, &c.wireguard, &c.sheaf} }

// misses names the targets that sheaf missed.
func (c *linkCell) misses() (missed []string) {
	if slices.ContainsFunc(c.results(), func(r *linkResult) bool { return r.Expected == 0 }) {
		return []string{"not measured"}
	}
	if len(c.sheaf.Latencies) < c.sheaf.Expected {
		missed = append(missed, "delivery")
	}
	if lower, target := sites.CompareP99(c.profile.Link, c.load, c.plain.Result, c.sheaf.Result); lower > target {
		missed = append(missed, "p99")
	} else if c.sheaf.Quantile(0.99) > sites.LatencyTarget(c.plain.Quantile(0.99)) {
		missed = append(missed, "(p99)")
	}
	budget := c.plain.BytesPerHour()
	if c.load.Sparse() {
		const keepalivesPerHour = 0.25e6 / 24
		budget += c.profile.Link.SetupTarget() + keepalivesPerHour
	}
	if !c.profile.Download && c.sheaf.BytesPerHour() > budget {
		missed = append(missed, "bytes")
	}
	if slices.Contains(slices.Concat(sites.Downloads, sites.Throttled), c.profile) && c.downloadRatio() < sites.DownloadTarget {
		missed = append(missed, "download")
	}
	return missed
}

// linkTable returns a row for each cell, and a column for each figure of each way.
func linkTable(cells []*linkCell) *results.Table {
	table := &results.Table{}
	for _, c := range cells {
		row := c.profile.Name + ", " + c.load.Name
		column := func(name string, decimals int, figure func(*linkResult) float64) {
			for i, r := range c.results() {
				if v := figure(r); r.Expected > 0 && !math.IsInf(v, 0) {
					table.Set(row, name+", "+linkWays[i], strconv.FormatFloat(v, 'f', decimals, 64))
				}
			}
		}
		if c.profile.Download {
			column("kbit/s", 0, func(r *linkResult) float64 { return float64(r.Downloaded) * 8e-3 / r.Duration.Seconds() })
		} else {
			column("kB an hour", 0, func(r *linkResult) float64 { return r.BytesPerHour() / 1e3 })
		}
		if c.ratios != nil {
			table.Set(row, "rate against plain, by round", strings.Join(c.ratios, " "))
		}
		column("ready in s", 1, func(r *linkResult) float64 { return r.connected })
		column("p50 in s", 2, func(r *linkResult) float64 { return r.Quantile(0.5) })
		column("p99 in s", 2, func(r *linkResult) float64 { return r.Quantile(0.99) })
		column("delivered", 0, func(r *linkResult) float64 { return float64(len(r.Latencies)) })
		table.Set(row, "sent", strconv.Itoa(c.sheaf.Expected))
		table.Set(row, "reconnections", strconv.FormatUint(c.sheaf.reconnects, 10))
		table.Set(row, "missed", strings.Join(c.misses(), ", "))
	}
	return table
}

func TestLinkTableNamesMisses(t *testing.T) {
	result := func(bytes int, latencies ...time.Duration) linkResult {
		return linkResult{Bytes: bytes, Duration: time.Hour, Expected: 1, Latencies: latencies}
	}
	plain := result(1000, time.Second)
	for want, sheaf := range map[string]linkResult{
		"":              result(1000, 1300*time.Millisecond),
		"p99, bytes":    result(1001, 1301*time.Millisecond),
		"delivery, p99": result(1000),
		"not measured":  {},
	} {
		table := linkTable([]*linkCell{{profile: sites.Profile{Name: "link"}, load: sites.MatrixLoad{Name: "load", Devices: 5}, plain: plain, wireguard: plain, sheaf: sheaf}})
		if table.Get("link, load", "missed") != want {
			t.Errorf("want the misses %q in\n%s", want, table)
		}
	}
}

func TestLinkTableJudgesTheMedianDownload(t *testing.T) {
	result := func(downloaded int) linkResult {
		return linkResult{Downloaded: downloaded, Duration: time.Second, Expected: 1, Latencies: []time.Duration{time.Second}}
	}
	for median, want := range map[int]string{850: "", 849: "download"} {
		var rounds []*linkCell
		for _, downloaded := range []int{median, 2000, 100} {
			rounds = append(rounds, &linkCell{profile: sites.Downloads[0], load: sites.MatrixLoads[0], plain: result(1000), wireguard: result(1000), sheaf: result(downloaded)})
		}
		table, row := linkTable(medianRounds(rounds)), "geo-bulk, 1x1s"
		if table.Get(row, "missed") != want || table.Get(row, "rate against plain, by round") != "0.85 2.00 0.10" {
			t.Errorf("want the misses %q in\n%s", want, table)
		}
	}
}
