package e2e

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
	"sheaf/tools/simulate/links"
)

// A linkCell is one row of the link matrix.
type linkCell struct {
	profile                 links.Profile
	load                    links.Load
	plain, wireguard, sheaf linkResult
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
	if lower, target := links.CompareP99(c.profile.Link, c.load, c.plain.Result, c.sheaf.Result); lower > target {
		missed = append(missed, "p99")
	} else if c.sheaf.Quantile(0.99) > links.LatencyTarget(c.plain.Quantile(0.99)) {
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
		return linkResult{Result: links.Result{Bytes: bytes, Duration: time.Hour, Expected: 1, Latencies: latencies}}
	}
	plain := result(1000, time.Second)
	for want, sheaf := range map[string]linkResult{
		"":              result(1000, 1300*time.Millisecond),
		"p99, bytes":    result(1001, 1301*time.Millisecond),
		"delivery, p99": result(1000),
		"not measured":  {},
	} {
		table := linkTable([]*linkCell{{profile: links.Profile{Name: "link"}, load: links.Load{Name: "load", Devices: 5}, plain: plain, wireguard: plain, sheaf: sheaf}})
		if table.Get("link, load", "missed") != want {
			t.Errorf("want the misses %q in\n%s", want, table)
		}
	}
}
