//go:build !slim

package replay

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestExcessOverTheBudgetIsPlain(t *testing.T) {
	const warning, redBar = "OVER BUDGET: a month after init --metered has", `<svg class="over"`
	log := sensorLog(1, 60, 1)
	month := verdictOf(t, log).With
	for _, c := range []struct {
		budget  uint64
		want    string // want is empty if the month fits.
		redBars int
	}{
		{month, "", 0},
		{month - 1, warning + " 1 B too much. A month with store and forward fits.", 1},
		{1000, warning, 2},
	} {
		path := filepath.Join(t.TempDir(), "report.html")
		text := replayText(t, log, "--budget", fmt.Sprint(c.budget, "B"), "--html", path)
		page := clitest.ReadText(t, path)
		clitest.WantWords(t, text, c.want)
		for name, report := range map[string]string{"text": text, "page": page} {
			if strings.Contains(report, "OVER BUDGET") != (c.want != "") || strings.Contains(report, "fits.") != (c.redBars == 1) {
				t.Errorf("budget %d: want the warning %q in the %s:\n%s", c.budget, c.want, name, report)
			}
		}
		if got := strings.Count(page, redBar); got != c.redBars {
			t.Errorf("budget %d: %d bars show an excess, want %d", c.budget, got, c.redBars)
		}
	}
}

func TestRangeMayFitTheBudget(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report.html")
	text := replayText(t, adoptCapture(t, "5x10s"), "--budget", "200MB", "--html", path)
	clitest.WantWords(t, text, "OVER BUDGET", "A month "+certificateLabel+" may fit.")
	clitest.WantWords(t, clitest.ReadText(t, path), `<svg class="over"`, `<svg class="wait"`, `<rect class="budget"`)
}

func TestHubsFileGivesTheBudgetOfASite(t *testing.T) {
	log := sensorLog(1, 10, 1)
	hub := clitest.Edited(t, meteredHub(t), "listen =", "budget = '9 GB'\npeer_budget = '2 MB'\nmonth_file = 'month'\nlisten =")
	clitest.WantWords(t, replayText(t, log, "-c", hub), "of the budget of 2.0 MB", "OVER BUDGET")
	clitest.WantWords(t, replayText(t, log, "-c", hub, "--budget", "3MB"), "of the budget of 3.0 MB")
}
