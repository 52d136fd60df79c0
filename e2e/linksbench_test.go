package e2e

import (
	"flag"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/tools/simulate/links"
)

// These are the flags of TestBenchLinks.
var (
	linksProfiles = flag.String("links.profiles", "", "a regular expression that selects link profiles by their whole name")
	linksLoads    = flag.String("links.loads", ".*", "a regular expression that selects loads by their whole name")
	linksWarmup   = flag.Duration("links.warmup", 90*time.Second, "the time allowed for connecting")
	linksDuration = flag.Duration("links.duration", 3*time.Minute, "the length of each measurement")
	linksJobs     = flag.Int("links.jobs", 60, "the number of cells that run at once; each has three labs")
	linksConfig   = flag.String("links.config", "", "extra lines for the top of sheaf's configuration")
	linksPage     = flag.String("links.page", "", "a Markdown page whose table is replaced")
)

// TestBenchLinks is make bench-links. It reports the cells that miss a target in its table, and
// fails if sheaf does not deliver every message.
func TestBenchLinks(t *testing.T) {
	if *linksProfiles == "" {
		t.Skip("takes 10 minutes: run it with make bench-links")
	}
	require(t)
	cells := selectLinkCells(t)
	if len(cells) == 0 || *linksJobs < 1 || *linksDuration < time.Minute {
		t.Fatal("the flags must select at least one cell, one job and a duration of one minute")
	}
	// Downloads use most of the CPU time, so they run apart from the other cells.
	for _, download := range []bool{false, true} {
		group := slices.DeleteFunc(slices.Clone(cells), func(c *linkCell) bool { return c.profile.Download != download })
		for batch := range slices.Chunk(group, *linksJobs) {
			measureLinkCells(t, batch)
		}
	}
	table := fmt.Sprintf("Measured on %s. Each cell ran for %.0f s after a warm-up of %.0f s.\n\n%s",
		newBenchReport(nil, nil, 0).Machine, linksDuration.Seconds(), linksWarmup.Seconds(), linkTable(cells))
	fmt.Println(table)
	if *linksPage != "" {
		if err := replaceTable(*linksPage, "bench-links", table); err != nil {
			t.Error(err)
		}
	}
}

func selectLinkCells(t *testing.T) (cells []*linkCell) {
	matches := func(pattern, name string) bool {
		ok, err := regexp.MatchString("^("+pattern+")$", name)
		if err != nil {
			t.Fatal(err)
		}
		return ok
	}
	for _, profile := range links.Profiles {
		for _, load := range links.Loads {
			if matches(*linksProfiles, profile.Name) && matches(*linksLoads, load.Name) {
				cells = append(cells, &linkCell{profile: profile, load: load})
			}
		}
	}
	return cells
}

// measureLinkCells runs the cells concurrently. Building and removing labs takes far more CPU
// time than running them, so neither overlaps with a measurement.
func measureLinkCells(t *testing.T, cells []*linkCell) {
	var prepared, measured, finished sync.WaitGroup
	prepared.Add(len(cells) * len(linkWays))
	measured.Add(len(cells) * len(linkWays))
	cpus := make(chan struct{}, 2*runtime.NumCPU())
	limited := func(f func()) {
		cpus <- struct{}{}
		defer func() { <-cpus }()
		f()
	}
	run := func(c *linkCell, way string, result *linkResult) {
		donePreparing, doneMeasuring := sync.OnceFunc(prepared.Done), sync.OnceFunc(measured.Done)
		defer donePreparing() // A lab that fails must not hold up the others.
		defer doneMeasuring()
		t.Run(c.profile.Name+"/"+c.load.Name+"/"+way, func(t *testing.T) {
			r := linkRun{profile: c.profile, load: c.load, way: way, config: *linksConfig, warmup: *linksWarmup, duration: *linksDuration}
			limited(func() { r.prepare(t) })
			donePreparing()
			prepared.Wait()
			limited(r.start)
			*result = r.measure(connectLinkClients(r.lab, r.load), time.Minute)
			if way == "sheaf" && len(result.Latencies) < result.Expected {
				t.Errorf("%d of %d messages arrived", len(result.Latencies), result.Expected)
			}
			doneMeasuring()
			measured.Wait()
		})
	}
	for _, c := range cells {
		for i, result := range c.results() {
			finished.Go(func() { run(c, linkWays[i], result) })
		}
	}
	finished.Wait()
}
