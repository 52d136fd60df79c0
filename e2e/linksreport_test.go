package e2e

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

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

// linkTable formats the cells as Markdown.
func linkTable(cells []*linkCell) string {
	var b strings.Builder
	b.WriteString("| link | load | ready, s | delivered | kB an hour | p50, s | p99, s | reconnections | missed |\n")
	b.WriteString("|---|---|--:|--:|--:|--:|--:|--:|---|\n")
	for _, c := range cells {
		column := func(decimals int, figure func(*linkResult) float64) string {
			var parts []string
			for _, r := range c.results() {
				if v := figure(r); r.Expected == 0 || math.IsInf(v, 0) {
					parts = append(parts, "-")
				} else {
					parts = append(parts, strconv.FormatFloat(v, 'f', decimals, 64))
				}
			}
			return strings.Join(parts, " / ")
		}
		volume := column(0, func(r *linkResult) float64 { return r.BytesPerHour() / 1e3 })
		if c.profile.Download {
			volume = "download: " + column(0, func(r *linkResult) float64 { return float64(r.Downloaded) * 8e-3 / r.Duration.Seconds() }) + " kbit/s"
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s of %d | %s | %s | %s | %d | %s |\n", c.profile.Name, c.load.Name,
			column(1, func(r *linkResult) float64 { return r.connected }),
			column(0, func(r *linkResult) float64 { return float64(len(r.Latencies)) }), c.sheaf.Expected, volume,
			column(2, func(r *linkResult) float64 { return r.Quantile(0.5) }),
			column(2, func(r *linkResult) float64 { return r.Quantile(0.99) }),
			c.sheaf.reconnects, strings.Join(c.misses(), ", "))
	}
	return b.String()
}

// replaceTable writes a table between the markers that a page has for a make target.
func replaceTable(path, target, table string) error {
	begins, ends := "<!-- make "+target+" writes from here -->\n", "<!-- make "+target+" writes up to here -->\n"
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(page), begins)
	_, after, found := strings.Cut(rest, ends)
	if !found {
		return fmt.Errorf("%s has no %q followed by %q", path, begins, ends)
	}
	return os.WriteFile(path, []byte(before+begins+table+"\n"+ends+after), 0o644)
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
		table := linkTable([]*linkCell{{load: links.Load{Devices: 5}, plain: plain, wireguard: plain, sheaf: sheaf}})
		if !strings.HasSuffix(table, "| "+want+" |\n") {
			t.Errorf("want the misses %q in\n%s", want, table)
		}
	}
}
