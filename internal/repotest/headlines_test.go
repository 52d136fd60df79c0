package repotest

import (
	"math"
	"os"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sheaf/internal/testbed/results"
)

// A headline is a row of the README's table. It names the benchmark's row and column that have the bill with sheaf.
type headline struct{ title, file, row, column string }

const (
	sensorsRow    = "5 sensors, every 10 s, QoS 1"
	adoptedColumn = "adopted with the certificate"
)

var headlines = []headline{
	adopted(sensorsRow),
	adopted("One PLC, Sparkplug B every second, QoS 0"),
	adopted("10 devices that connect once a minute, QoS 1"),
	adopted("30 idle devices, one command a minute"),
	{"The 5 sensors with AMQP 0-9-1 instead of MQTT", "adopt.csv", "AMQP 0-9-1: 5 sensors, every 10 s", adoptedColumn},
	{"The 5 sensors behind a NAT, with 2 % loss and outages", "adopted-bills.csv", sensorsRow, "adopted"},
}

func adopted(row string) headline { return headline{row, "adopt.csv", row, adoptedColumn} }

// bills returns the megabytes of a month without sheaf and with it.
func (h headline) bills(t *testing.T) (without, with float64) {
	table, err := results.Read("docs/data/" + h.file)
	if err != nil {
		t.Fatal(err)
	}

	figure := func(column string) float64 {
		v, err := strconv.ParseFloat(table.Get(h.row, column), 64)
		if err != nil {
			t.Fatalf("%s, row %q, column %q: %v", h.file, h.row, column, err)
		}
		return v
	}
	return figure("TLS without sheaf"), figure(h.column)
}

// checkHeadlines compares the data file that the README quotes with the benchmarks' files, from which it is derived.
func checkHeadlines(t *testing.T) {
	const path = "docs/data/headlines.csv"
	var table results.Table
	for _, h := range headlines {
		without, with := h.bills(t)
		table.Set(h.title, "without sheaf", results.Figure(without))
		table.Set(h.title, "with sheaf", results.Figure(with))
		table.Set(h.title, "times less", formatRatio(without/with))
	}

	if *writeFigures {
		if err := os.WriteFile(path, table.CSV(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(string(table.CSV()), read(t, path)); diff != "" {
		t.Errorf("%s is stale; run make generate WHAT=figures (-benchmarks +file):\n%s", path, diff)
	}
}

func formatRatio(ratio float64) string {
	if ratio >= 10 {
		return strconv.FormatFloat(ratio, 'f', 0, 64)
	}
	return strconv.FormatFloat(ratio, 'f', 1, 64)
}

// TestDocsTypicalSaving checks the README's sentence that sensors pay for about a third of the bytes.
func TestDocsTypicalSaving(t *testing.T) {
	without, with := adopted(sensorsRow).bills(t)
	if got := without / with; math.Round(got) != 3 {
		t.Errorf("the sensors pay %.1f times less, want about 3, as the README says", got)
	}
}
