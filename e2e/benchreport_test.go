package e2e

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// A benchReport is what make bench-live found.
type benchReport struct {
	Machine   string    `json:"machine"`
	Date      string    `json:"date"`
	RTT       float64   `json:"rtt_ms"` // added to the WAN's
	Costs     []*cost   `json:"costs"`  // One for each cell and round.
	Scenarios []summary `json:"scenarios"`
	Bars      []ruling  `json:"bars"`
}

// A summary describes the samples of one figure over all rounds.
type summary struct {
	What     string `json:"what"`
	Sheaf    spread `json:"sheaf"`
	Baseline spread `json:"baseline,omitzero"`
}

// newBenchReport reports costs that were measured here and now.
func newBenchReport(costs []*cost, observed []sample, rtt time.Duration) *benchReport {
	find := func(path, pattern string) string {
		b, _ := os.ReadFile(path) // or nothing is found
		if m := regexp.MustCompile(pattern).FindSubmatch(b); m != nil {
			return string(m[1])
		}
		return ""
	}
	machine := fmt.Sprintf("%d cores of %s, Linux %s, %s", runtime.NumCPU(), cmp.Or(find("/proc/cpuinfo", `model name\s*: (.*)`), runtime.GOARCH),
		find("/proc/sys/kernel/osrelease", `^(\d+\.\d+)`), runtime.Version())
	r := &benchReport{Machine: machine, Date: time.Now().UTC().Format(time.DateOnly), RTT: ms(rtt), Costs: costs, Bars: rulings(costs)}
	for _, runs := range groupBy(observed, func(s sample) string { return s.what }) {
		value := spreadOf(runs, func(s sample) float64 { return s.value })
		r.Scenarios = append(r.Scenarios, summary{runs[0].what, value, spreadOf(runs, func(s sample) float64 { return s.baseline })})
		if limit := spreadOf(runs, func(s sample) float64 { return s.limit }).Median; limit > 0 {
			r.Bars = append(r.Bars, ruling{runs[0].what, "at the median", value.Median, limit, value.Median <= limit})
		}
	}
	return r
}

// rounded gives a figure with three digits, or two decimals; 0 is one that there is none of.
func rounded(v float64) string {
	switch {
	case v == 0:
		return "-"
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// print writes the table, and of each bar whether it holds.
func (r *benchReport) print(out io.Writer) {
	fmt.Fprintf(out, "\n%s; %s\n\n", r.Machine, r.Date)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "workload\tway\truns\tdelivered\tpackets\tbytes per message\tMB a day\tp50 ms\tp99 ms\tCPU s\tmemory MB\t")
	for _, runs := range groupBy(r.Costs, func(m *cost) string { return m.cell.String() }) {
		fmt.Fprintf(w, "%s\t%s\t%d\t", runs[0].Workload, runs[0].Rival, len(runs))
		columns := func(m *cost) []float64 {
			return []float64{float64(m.Delivered), float64(m.PacketsUp + m.PacketsDown), m.Each, m.aDay(), m.P50, m.P99, m.Processor, float64(m.Memory) / 1e6}
		}
		for i := range columns(runs[0]) {
			fmt.Fprint(w, spreadOf(runs, func(m *cost) float64 { return columns(m)[i] }), "\t")
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	fmt.Fprintln(out, r.scenarioTable())
	for _, b := range r.Bars {
		fmt.Fprintln(out, map[bool]string{true: "holds ", false: "MISSED"}[b.Holds], b)
	}
}

// quote returns what the benchmark page has of the report: all bytes, and the other figures of a few workloads.
func (r *benchReport) quote() string {
	b := &strings.Builder{}
	fmt.Fprintf(b, "Measured on %s with %s. Figures are medians, with their range in parentheses.\n\n| IP bytes per delivered message, both directions |", r.Date, r.Machine)
	for _, v := range rivals {
		fmt.Fprintf(b, " %s |", v.name)
	}
	fmt.Fprintf(b, "\n|---|%s\n", strings.Repeat("---:|", len(rivals)))
	row := func(workload, unit string, of func(*cost) float64) {
		fmt.Fprintf(b, "| %s%s |", workload, unit)
		for _, v := range rivals {
			if runs := runsOf(r.Costs, workload, v.name); runs != nil {
				b.WriteString(" " + spreadOf(runs, of).String())
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	for _, w := range workloads {
		if w.protocol != "" && !w.offloads {
			row(w.name, "", func(m *cost) float64 { return m.Each })
		}
	}
	fmt.Fprintf(b, "| **other figures** |%s\n", strings.Repeat(" |", len(rivals)))
	row("nothing", " connected, MB a day", (*cost).aDay)
	row("bulk", ", bytes per kB", func(m *cost) float64 { return m.Each })
	row("throughput", ", Mbit/s", (*cost).megabits)
	for _, name := range []string{"cpu-fan-out-100", "cpu-telemetry-200"} {
		row(name, ", p50 in ms", func(m *cost) float64 { return m.P50 })
		row(name, ", p99 in ms", func(m *cost) float64 { return m.P99 })
		row(name, ", CPU seconds", func(m *cost) float64 { return m.Processor })
	}
	row("fan-out-100", ", memory in MB", func(m *cost) float64 { return float64(m.Memory) / 1e6 })
	return b.String()
}

// scenarioTable returns the scenarios' figures as Markdown, or nothing if none was run.
func (r *benchReport) scenarioTable() string {
	if len(r.Scenarios) == 0 {
		return ""
	}
	b := &strings.Builder{}
	b.WriteString("\nThe baseline runs without the tunnel, unless the row names another.\n\n| scenario | sheaf | baseline |\n|---|---:|---:|\n")
	for _, s := range r.Scenarios {
		fmt.Fprintf(b, "| %s | %v | %v |\n", s.What, s.Sheaf, s.Baseline)
	}
	return b.String()
}

// The lines of the benchmark page between which the quote is.
const (
	quoteBegins = "<!-- make bench-live writes from here -->\n"
	quoteEnds   = "\n<!-- to here -->\n"
)

// quotedIn returns the page in a file, with the report in the place of the one that it has.
func (r *benchReport) quotedIn(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), quoteBegins)
	_, behind, found := strings.Cut(rest, quoteEnds)
	if !found {
		t.Fatalf("%s has no %q followed by %q", path, quoteBegins, quoteEnds)
	}
	return before + quoteBegins + r.quote() + quoteEnds + behind
}

func TestBenchReport(t *testing.T) {
	r := newBenchReport([]*cost{
		{cell: cell{Workload: "telemetry-200", Rival: "plain"}, Seconds: 20, Each: 327.4},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 90},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 60},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 50},
		{cell: cell{Workload: "nothing", Rival: "metered"}, Seconds: 600, BytesUp: 300, BytesDown: 200},
	}, []sample{{"bytes", 1, 7, 2}, {"bytes", 3, 8, 2}, {"bytes", 4, 9, 2}}, 0)
	var out strings.Builder
	r.print(&out)
	page := filepath.Join(t.TempDir(), "benchmarks.md")
	if err := os.WriteFile(page, []byte(quoteBegins+"| telemetry-200 |"+quoteEnds+"## Limits\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	quoted := r.quotedIn(t, page)
	if out.WriteString(quoted); strings.Contains(quoted, "| scenario |") {
		t.Error("the page repeats the scenarios, which have their own sections there")
	}
	for _, want := range []string{
		"holds  telemetry-200,sheaf: 60.000 bytes", "MISSED bytes: 3.000", "holds  nothing,metered: 0.072 MB",
		"| telemetry-200 | 327 | | | | | 60.0 (50.0 to 90.0) | |\n", "| bytes | 3.00 (1.00 to 4.00) | 8.00 (7.00 to 9.00) |\n",
		"| telemetry-200 |", r.Date + " with " + r.Machine, "\n## Limits\n",
	} {
		if n := strings.Count(out.String(), want); n != 1 {
			t.Errorf("%q is there %d times", want, n)
		}
	}
}
