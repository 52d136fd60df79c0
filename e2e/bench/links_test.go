//go:build linux

package bench

import (
	"flag"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// These are the flags of TestBenchLinks.
var (
	linksProfiles = flag.String("links.profiles", "", "a regular expression that selects link profiles by their whole name")
	linksLoads    = flag.String("links.loads", ".*", "a regular expression that selects loads by their whole name")
	linksWarmup   = flag.Duration("links.warmup", 90*time.Second, "the time allowed for connecting")
	linksDuration = flag.Duration("links.duration", 3*time.Minute, "the length of each measurement")
	linksJobs     = flag.Int("links.jobs", 60, "the number of cells that run at once; each has three labs")
	linksConfig   = flag.String("links.config", "", "extra lines for the top of sheaf's configuration")
	linksPage     = flag.String("links.page", "", "a Markdown page whose data file and tables are updated")
)

// TestBenchLinks is make bench-links. It reports the cells that miss a target in its table, and
// fails if sheaf does not deliver every message or misses the target for downloads.
func TestBenchLinks(t *testing.T) {
	if *linksProfiles == "" {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	lab.Require(t)
	cells := selectLinkCells(t)
	if len(cells) == 0 || *linksJobs < 1 || *linksDuration < time.Minute {
		t.Fatal("the flags must select at least one cell, one job and a duration of one minute")
	}
	for phase := range 2 + downloadRounds {
		group := slices.DeleteFunc(slices.Clone(cells), func(c *linkCell) bool { return c.phase() != phase })
		for batch := range slices.Chunk(group, *linksJobs) {
			measureLinkCells(t, batch)
		}
	}
	cells = medianRounds(cells)
	for _, c := range cells {
		if slices.Contains(c.misses(), "download") {
			t.Errorf("%s: the download reached %.2f of plain forwarding, want %.2f", c.profile.Name, c.downloadRatio(), sites.DownloadTarget)
		}
	}
	table := linkTable(cells)
	fmt.Printf("Measured on %s. Each cell ran for %.0f s after a warm-up of %.0f s.\n\n%v\n", results.Machine(), linksDuration.Seconds(), linksWarmup.Seconds(), table)
	publishTable(t, table, *linksPage, "links")
}

// downloadRounds is how often each of [sites.Downloads] is measured, each time in labs of its own.
const downloadRounds = 3

// selectLinkCells returns the matrix, followed by the throttled links and the rounds of each download with the first load.
func selectLinkCells(t *testing.T) (cells []*linkCell) {
	loads := slices.DeleteFunc(slices.Clone(sites.MatrixLoads), func(l sites.MatrixLoad) bool { return !matchesWhole(t, *linksLoads, l.Name) })
	for _, profile := range sites.Profiles {
		for i, load := range loads {
			if matchesWhole(t, *linksProfiles, profile.Name) && (i > 0 || !slices.Contains(sites.Downloads, profile)) {
				cells = append(cells, &linkCell{profile: profile, load: load})
			}
		}
	}
	for _, profile := range sites.Throttled {
		if matchesWhole(t, *linksProfiles, profile.Name) && len(loads) > 0 {
			cells = append(cells, &linkCell{profile: profile, load: loads[0]})
		}
	}
	for _, profile := range sites.Downloads {
		for round := range downloadRounds {
			if matchesWhole(t, *linksProfiles, profile.Name) && len(loads) > 0 {
				cells = append(cells, &linkCell{profile: profile, load: loads[0], round: round + 1})
			}
		}
	}
	return cells
}

// phase numbers the groups of cells that run together. Downloads use most of the CPU time, so they
// run apart from the other cells, and their rounds follow one another.
func (c *linkCell) phase() int {
	if !c.profile.Download {
		return 0
	}
	return 1 + c.round
}

// matchesWhole reports whether a flag's regular expression matches the whole name.
func matchesWhole(t *testing.T, pattern, name string) bool {
	ok, err := regexp.MatchString("^("+pattern+")$", name)
	if err != nil {
		t.Fatal(err)
	}
	return ok
}

// measureLinkCells runs the cells concurrently.
func measureLinkCells(t *testing.T, cells []*linkCell) {
	var all []labMeasurement
	for _, c := range cells {
		for i, result := range c.results() {
			r := &linkRun{profile: c.profile, load: c.load, way: linkWays[i], config: *linksConfig, warmup: *linksWarmup, duration: *linksDuration}
			all = append(all, labMeasurement{c.profile.Name + "/" + c.load.Name + "/" + r.way, r.prepare, r.start, func(t *testing.T) {
				*result = r.measure(connectLinkClients(r.lab, r.load), time.Minute)
				if r.way == "sheaf" && len(result.Latencies) < result.Expected {
					t.Errorf("%d of %d messages arrived", len(result.Latencies), result.Expected)
				}
			}})
		}
	}
	measureConcurrently(t, all)
}

// A labMeasurement is a subtest that builds a lab, starts its tunnel and then mostly sleeps.
type labMeasurement struct {
	name    string
	prepare func(*testing.T)
	start   func()
	measure func(*testing.T)
}

// measureConcurrently runs the measurements concurrently. Building and removing labs takes far more CPU
// time than running them, so neither overlaps with a measurement.
func measureConcurrently(t *testing.T, all []labMeasurement) {
	var prepared, measured, finished sync.WaitGroup
	prepared.Add(len(all))
	measured.Add(len(all))
	cpus := make(chan struct{}, 2*runtime.NumCPU())
	limited := func(f func()) {
		cpus <- struct{}{}
		defer func() { <-cpus }()
		f()
	}
	for _, m := range all {
		finished.Go(func() {
			donePreparing, doneMeasuring := sync.OnceFunc(prepared.Done), sync.OnceFunc(measured.Done)
			defer donePreparing() // A lab that fails must not hold up the others.
			defer doneMeasuring()
			t.Run(m.name, func(t *testing.T) {
				limited(func() { m.prepare(t) })
				donePreparing()
				prepared.Wait()
				limited(m.start)
				m.measure(t)
				doneMeasuring()
				measured.Wait()
			})
		})
	}
	finished.Wait()
}
