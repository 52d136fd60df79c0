package e2e

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"sheaf/internal/testbed/results"
)

// A benchReport is what make bench-live found.
type benchReport struct {
	Machine   string    `json:"machine"`
	Date      string    `json:"date"`
	RTT       float64   `json:"rtt_ms"` // RTT is the round-trip delay that was added to the WAN.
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
	r := &benchReport{Machine: results.Machine(), Date: time.Now().UTC().Format(time.DateOnly), RTT: ms(rtt), Costs: costs, Bars: rulings(costs)}
	for _, runs := range groupBy(observed, func(s sample) string { return s.what }) {
		value := spreadOf(runs, func(s sample) float64 { return s.value })
		r.Scenarios = append(r.Scenarios, summary{runs[0].what, value, spreadOf(runs, func(s sample) float64 { return s.baseline })})
		if limit := spreadOf(runs, func(s sample) float64 { return s.limit }).Median; limit > 0 {
			r.Bars = append(r.Bars, ruling{runs[0].what, "at the median", value.Median, limit, value.Median <= limit})
		}
	}
	return r
}

// rounded formats a figure. Zero stands for one that does not exist.
func rounded(v float64) string {
	if v == 0 {
		return "-"
	}
	return results.Figure(v)
}

// print writes the results table and the verdict for each limit.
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
	if len(r.Scenarios) > 0 {
		fmt.Fprintf(out, "\nThe baseline runs without the tunnel, unless the row names another.\n\n%v\n", r.scenarioTable())
	}
	for _, b := range r.Bars {
		fmt.Fprintln(out, map[bool]string{true: "holds ", false: "MISSED"}[b.Holds], b)
	}
}

// setSpread stores a median, and its range in a column of its own if the rounds differ.
func setSpread(table *results.Table, row, column string, s spread) {
	if s == (spread{}) {
		return
	}
	table.Set(row, column, rounded(s.Median))
	if rounded(s.Min) != rounded(s.Max) {
		table.Set(row, column+", range", rounded(s.Min)+" to "+rounded(s.Max))
	}
}

// workloadTable returns a row for each figure of a workload, and a column for each way.
func (r *benchReport) workloadTable() *results.Table {
	table := &results.Table{}
	for _, w := range workloads {
		row := func(unit string, of func(*cost) float64) {
			for _, v := range rivals {
				if runs := runsOf(r.Costs, w.name, v.name); runs != nil {
					setSpread(table, w.name+", "+unit, v.name, spreadOf(runs, of))
				}
			}
		}
		switch {
		case w.bulk && w.offloads:
			row("Mbit/s", (*cost).megabits)
		case w.bulk:
			row("bytes per kB", func(m *cost) float64 { return m.Each })
		case w.offloads:
			row("p50 in ms", func(m *cost) float64 { return m.P50 })
			row("p99 in ms", func(m *cost) float64 { return m.P99 })
			row("CPU seconds", func(m *cost) float64 { return m.Processor })
			row("memory in MB", func(m *cost) float64 { return float64(m.Memory) / 1e6 })
		case w.protocol == "":
			row("MB a day", (*cost).aDay)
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
		{cell: cell{Workload: "telemetry-200", Rival: "plain"}, Seconds: 20, Each: 327.4},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 90},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 60},
		{cell: cell{Workload: "telemetry-200", Rival: "sheaf"}, Seconds: 20, Each: 50},
		{cell: cell{Workload: "nothing", Rival: "metered"}, Seconds: 600, BytesUp: 300, BytesDown: 200},
	}, []sample{{"bytes", 1, 7, 2}, {"bytes", 3, 8, 2}, {"bytes", 4, 9, 2}}, 0)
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
