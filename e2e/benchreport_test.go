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
	Machine string   `json:"machine"`
	Date    string   `json:"date"`
	RTT     float64  `json:"rtt_ms"` // added to the WAN's
	Costs   []*cost  `json:"costs"`
	Bars    []ruling `json:"bars"`
}

// newBenchReport reports costs that were measured here and now.
func newBenchReport(costs []*cost, rtt time.Duration) *benchReport {
	find := func(path, pattern string) string {
		b, _ := os.ReadFile(path) // or nothing is found
		if m := regexp.MustCompile(pattern).FindSubmatch(b); m != nil {
			return string(m[1])
		}
		return ""
	}
	machine := fmt.Sprintf("%d cores of %s, Linux %s, %s", runtime.NumCPU(), cmp.Or(find("/proc/cpuinfo", `model name\s*: (.*)`), runtime.GOARCH),
		find("/proc/sys/kernel/osrelease", `^(\d+\.\d+)`), runtime.Version())
	return &benchReport{machine, time.Now().UTC().Format(time.DateOnly), ms(rtt), costs, rulings(costs)}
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
	fmt.Fprintln(w, "workload\tway\ts\tdelivered\tpackets\tIP bytes\ta delivery\tMB a day\tp50 ms\tp99 ms\tprocessor s\tmemory MB\t")
	for _, m := range r.Costs {
		fmt.Fprintf(w, "%s\t%s\t%.0f\t%d\t%d\t%.0f\t", m.Workload, m.Rival, m.Seconds, m.Delivered, m.PacketsUp+m.PacketsDown, m.bytes())
		for _, v := range []float64{m.Each, m.aDay(), m.P50, m.P99, m.Processor, float64(m.Memory) / 1e6} {
			fmt.Fprint(w, rounded(v), "\t")
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	fmt.Fprintln(out)
	for _, b := range r.Bars {
		fmt.Fprintln(out, map[bool]string{true: "holds ", false: "MISSED"}[b.Holds], b)
	}
}

// quote returns what the benchmark page has of the report: all bytes, and the other figures of a few workloads.
func (r *benchReport) quote() string {
	b := &strings.Builder{}
	fmt.Fprintf(b, "Measured on %s with %s:\n\n| IP bytes both ways a delivery |", r.Date, r.Machine)
	for _, v := range rivals {
		fmt.Fprintf(b, " %s |", v.name)
	}
	fmt.Fprintf(b, "\n|---|%s\n", strings.Repeat("---:|", len(rivals)))
	row := func(workload, unit string, of func(*cost) float64) {
		fmt.Fprintf(b, "| %s%s |", workload, unit)
		for _, v := range rivals {
			if m := costOf(r.Costs, workload, v.name); m != nil {
				b.WriteString(" " + rounded(of(m)))
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	for _, w := range workloads {
		if w.protocol != "" {
			row(w.name, "", func(m *cost) float64 { return m.Each })
		}
	}
	fmt.Fprintf(b, "| **other figures** |%s\n", strings.Repeat(" |", len(rivals)))
	row("nothing", " connected, MB a day", (*cost).aDay)
	row("bulk", ", bytes a kB", func(m *cost) float64 { return m.Each })
	row("bulk", ", Mbit/s", func(m *cost) float64 { return float64(m.Delivered) * 8 / 1000 / m.Seconds })
	for _, name := range []string{"fan-out-100", "telemetry-200"} {
		row(name, ", p50 in ms", func(m *cost) float64 { return m.P50 })
		row(name, ", p99 in ms", func(m *cost) float64 { return m.P99 })
		row(name, ", processor seconds", func(m *cost) float64 { return m.Processor })
	}
	row("fan-out-100", ", memory in MB", func(m *cost) float64 { return float64(m.Memory) / 1e6 })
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
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 60, P50: 2.51},
		{cell: cell{Workload: "nothing", Rival: "metered"}, Seconds: 600, BytesUp: 300, BytesDown: 200},
	}, 0)
	var out strings.Builder
	r.print(&out)
	page := filepath.Join(t.TempDir(), "benchmarks.md")
	if err := os.WriteFile(page, []byte(quoteBegins+"| telemetry-200 |"+quoteEnds+"## Limits\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	out.WriteString(r.quotedIn(t, page))
	for _, want := range []string{
		"holds  telemetry-200,sheaf: 60.000 bytes", "MISSED telemetry-200,sheaf: 2.510 ms", "holds  nothing,metered: 0.072 MB",
		"| telemetry-200 | 327 | | | | | 60.0 | |\n", "| telemetry-200 |", r.Date + " with " + r.Machine, "\n## Limits\n",
	} {
		if n := strings.Count(out.String(), want); n != 1 {
			t.Errorf("%q is there %d times", want, n)
		}
	}
}
