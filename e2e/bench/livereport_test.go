//go:build linux

package bench

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/results"
)

// A benchReport is what make bench-live found.
type benchReport struct {
	Machine   string    `json:"machine"`
	Date      string    `json:"date"`
	RTT       float64   `json:"rtt_ms"` // RTT is the round-trip delay that was added to the WAN.
	Costs     []*cost   `json:"costs"`  // One for each cell and round.
	Scenarios []summary `json:"scenarios"`
	Verdicts  []verdict `json:"bars"`
}

// A summary describes the samples of one figure over all rounds.
type summary struct {
	What     string `json:"what"`
	Sheaf    spread `json:"sheaf"`
	Baseline spread `json:"baseline,omitzero"`
}

// newBenchReport reports costs that were measured here and now.
func newBenchReport(costs []*cost, observed []lab.Sample, rtt time.Duration) *benchReport {
	r := &benchReport{Machine: results.Machine(), Date: time.Now().UTC().Format(time.DateOnly), RTT: lab.Milliseconds(rtt), Costs: costs, Verdicts: verdicts(costs)}
	for _, runs := range groupBy(observed, func(s lab.Sample) string { return s.What }) {
		value := spreadOf(runs, func(s lab.Sample) float64 { return s.Value })
		r.Scenarios = append(r.Scenarios, summary{runs[0].What, value, spreadOf(runs, func(s lab.Sample) float64 { return s.Baseline })})
		if limit := spreadOf(runs, func(s lab.Sample) float64 { return s.Limit }).Median; limit > 0 {
			r.Verdicts = append(r.Verdicts, verdict{runs[0].What, "at the median", value.Median, limit, value.Median <= limit})
		}
	}
	return r
}

// print writes the results table and the verdict for each limit.
func (r *benchReport) print(out io.Writer) {
	fmt.Fprintf(out, "\n%s; %s\n\n", r.Machine, r.Date)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "workload\tway\truns\tdelivered\tpackets\tbytes per message\tMB a day\tp50 ms\tp99 ms\tCPU s\tanonymous MB\tfile-backed MB\t")
	for _, runs := range groupBy(r.Costs, func(m *cost) string { return m.cell.String() }) {
		fmt.Fprintf(w, "%s\t%s\t%d\t", runs[0].Workload, runs[0].Way, len(runs))
		columns := func(m *cost) []float64 {
			return []float64{
				float64(m.Delivered), float64(m.PacketsUp + m.PacketsDown), m.Each, m.megabytesPerDay(), m.P50, m.P99, m.CPUTime,
				float64(m.Anonymous) / 1e6, float64(m.FileBacked) / 1e6,
			}
		}
		for i := range columns(runs[0]) {
			fmt.Fprint(w, spreadOf(runs, func(m *cost) float64 { return columns(m)[i] }), "\t")
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	if len(r.Scenarios) > 0 {
		fmt.Fprintf(out, "\nThe baseline runs without the tunnel, unless the row names another.\n\n%v\n", r.scenarioTable())
	}
	for _, b := range r.Verdicts {
		fmt.Fprintln(out, map[bool]string{true: "holds ", false: "MISSED"}[b.Holds], b)
	}
}

// setSpread stores a median, and its range in a column of its own if the rounds differ.
func setSpread(table *results.Table, row, column string, s spread) {
	if s == (spread{}) {
		return
	}
	table.Set(row, column, lab.Rounded(s.Median))
	if lab.Rounded(s.Min) != lab.Rounded(s.Max) {
		table.Set(row, column+", range", lab.Rounded(s.Min)+" to "+lab.Rounded(s.Max))
	}
}

// workloadTable returns a row for each figure of a workload, and a column for each way.
func (r *benchReport) workloadTable() *results.Table {
	table := &results.Table{}
	for _, w := range workloads {
		row := func(unit string, of func(*cost) float64) {
			for _, v := range allWays {
				if runs := runsOf(r.Costs, w.name, v.name); runs != nil {
					setSpread(table, w.name+", "+unit, v.name, spreadOf(runs, of))
				}
			}
		}
		switch {
		case w.bulk && w.offloads:
			row("Mbit/s", (*cost).megabits)
			row("CPU seconds per GB", (*cost).cpuPerGigabyte)
			row("anonymous MB", func(m *cost) float64 { return float64(m.Anonymous) / 1e6 })
		case w.bulk:
			row("bytes per kB", func(m *cost) float64 { return m.Each })
		case w.offloads:
			row("p50 in ms", func(m *cost) float64 { return m.P50 })
			row("p99 in ms", func(m *cost) float64 { return m.P99 })
			row("CPU seconds", func(m *cost) float64 { return m.CPUTime })
			row("anonymous MB", func(m *cost) float64 { return float64(m.Anonymous) / 1e6 })
			row("file-backed MB", func(m *cost) float64 { return float64(m.FileBacked) / 1e6 })
		case w.protocol == "":
			row("MB a day", (*cost).megabytesPerDay)
		default:
			row("bytes", func(m *cost) float64 { return m.Each })
		}
	}
	return table
}

// scenarioTable returns a row for each figure of the scenarios.
func (r *benchReport) scenarioTable() *results.Table {
	table := &results.Table{}
	for _, s := range r.Scenarios {
		setSpread(table, s.What, "sheaf", s.Sheaf)
		setSpread(table, s.What, "baseline", s.Baseline)
	}
	return table
}

// publishTable stores a benchmark's table beside a page, unless the page's path is empty.
func publishTable(t *testing.T, table *results.Table, page, name string) {
	t.Helper()
	if page == "" {
		return
	}
	if err := table.Publish(page, name); err != nil {
		t.Error(err)
	}
}

func TestBenchReport(t *testing.T) {
	r := newBenchReport([]*cost{
		{Workload: "telemetry-200", Way: "plain", Seconds: 20, Each: 327.4},
		{Workload: "telemetry-200", Way: "sheaf", Seconds: 20, Each: 90},
		{Workload: "telemetry-200", Way: "sheaf", Seconds: 20, Each: 60},
		{Workload: "telemetry-200", Way: "sheaf", Seconds: 20, Each: 50},
		{Workload: "nothing", Way: "metered", Seconds: 600, BytesUp: 300, BytesDown: 200},
	}, []lab.Sample{{What: "bytes", Value: 1, Baseline: 7, Limit: 2}, {What: "bytes", Value: 3, Baseline: 8, Limit: 2}, {What: "bytes", Value: 4, Baseline: 9, Limit: 2}}, 0)
	var out strings.Builder
	r.print(&out)
	out.Write(r.workloadTable().CSV())
	for _, want := range []string{
		"holds  telemetry-200,sheaf: 60.000 bytes", "MISSED bytes: 3.000", "holds  nothing,metered: 0.072 MB",
		"| bytes | 3.00 | 1.00 to 4.00 | 8.00 | 7.00 to 9.00 |\n", r.Machine + "; " + r.Date,
		`name,plain,sheaf,"sheaf, range",metered
"telemetry-200, bytes",327,60.0,50.0 to 90.0,
"nothing, MB a day",,,,0.07
`,
	} {
		if n := strings.Count(out.String(), want); n != 1 {
			t.Errorf("%q is there %d times", want, n)
		}
	}
}

func TestReportOfCPUAndMemory(t *testing.T) {
	table := newBenchReport([]*cost{
		{Workload: "throughput", Way: "sheaf", Seconds: 5, Delivered: 500_000, CPUTime: 4, Anonymous: 50e6},
		{Workload: "lone-message", Way: "sheaf", Anonymous: 20e6, FileBacked: 30e6},
	}, nil, 0).workloadTable()
	for row, want := range map[string]string{
		"throughput, CPU seconds per GB": "8.00",
		"throughput, anonymous MB":       "50.0",
		"lone-message, anonymous MB":     "20.0",
		"lone-message, file-backed MB":   "30.0",
	} {
		if got := table.Get(row, "sheaf"); got != want {
			t.Errorf("%s: got %q, want %q", row, got, want)
		}
	}
}
