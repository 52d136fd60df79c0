//go:build linux

package simulate

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"sheaf/engine/version"
)

var (
	checksQuality  = flag.Bool("quality", false, "run TestQuality")
	recordsQuality = flag.Bool("quality.record", false, "run TestQuality on the generators' scenarios, and store its figures")
	tracedCase     = flag.String("quality.case", "", "make TestQuality run only this stored scenario, such as fleet-12")
)

// qualitySeeds is the number of seeds of each generator whose scenarios are recorded.
const qualitySeeds = 250

// TestQuality checks that no class of scenarios has become worse since the last release. It has these stages:
//
//  1. qualitybaseline loads the release's scenarios and their figures.
//  2. qualityfigures runs each scenario with gateways, and without them as the control, and measures both runs.
//  3. qualityclass sorts the scenarios into classes.
//  4. qualitytable compares each figure of each class, scenario by scenario, with the test of qualityrank.
func TestQuality(t *testing.T) {
	if !*checksQuality && !*recordsQuality {
		t.Skip("compares hundreds of scenarios with the last release: make check STEP=quality")
	}
	if exact {
		t.Fatal("the stored figures are those of the stock runtime")
	}
	var stored baseline
	if *recordsQuality {
		stored = generateBaseline(qualitySeeds)
	} else {
		stored = loadBaseline(t, baselineFile)
	}
	if *tracedCase != "" {
		showCase(t, stored, *tracedCase)
		return
	}
	if share := os.Getenv(qualityShare); share != "" {
		measureShare(t, stored.Cases, share)
		return
	}
	now := measureInWorkers(t, stored.Cases)
	if *recordsQuality {
		stored.Release = version.Number
		for i := range now {
			stored.Cases[i].measurement = now[i]
		}
		stored.store(t, baselineFile)
	}
	table := newQualityTable(stored, now)
	fmt.Print(table)
	for _, failure := range table.failures() {
		t.Errorf("the comparison with the last release fails: %s", failure)
	}
}

// showCase runs one scenario in this process, so that it can be traced.
func showCase(t *testing.T, stored baseline, name string) {
	i := slices.IndexFunc(stored.Cases, func(c qualityCase) bool { return c.name() == name })
	if i < 0 {
		t.Fatalf("%s has no scenario %q", baselineFile, name)
	}
	c := stored.Cases[i]
	now := newSimulator(t).measureCase(t, c)
	fmt.Printf("%v\ncontrol: %+v\n%s: %+v\nnow: %+v\n", c, now.Control, stored.Release, c.Sheaf, now.Sheaf)
}

// qualityShare is an environment variable that makes a process a worker of TestQuality. It names a folder. The
// workers claim a case by creating a file there, which then takes the case's measurement.
const qualityShare = "SIMULATE_QUALITY"

func measurementFile(dir string, index int) string { return filepath.Join(dir, fmt.Sprint(index)) }

// measureInWorkers measures the cases in one process for each CPU.
func measureInWorkers(t *testing.T, cases []qualityCase) []measurement {
	dir := t.TempDir()
	var workers sync.WaitGroup
	for range cpus {
		workers.Go(func() {
			worker := workerCommand(t.Name(), "-quality", fmt.Sprint("-quality.record=", *recordsQuality))
			worker.Env = append(worker.Env, qualityShare+"="+dir)
			if out, err := worker.CombinedOutput(); err != nil {
				t.Errorf("a worker has failed: %v\n%s", err, out)
			}
		})
	}
	workers.Wait()
	all := make([]measurement, len(cases))
	for i := range all {
		text, err := os.ReadFile(measurementFile(dir, i))
		if err == nil {
			err = json.Unmarshal(text, &all[i])
		}
		if err != nil {
			t.Fatalf("%s has no figures: %v", cases[i].name(), err)
		}
	}
	return all
}

// measureShare measures the cases that no other worker has claimed.
func measureShare(t *testing.T, cases []qualityCase, dir string) {
	s := newSimulator(t)
	for i, c := range cases {
		file, err := os.OpenFile(measurementFile(dir, i), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if os.IsExist(err) {
			continue
		}
		must(err)
		must(json.NewEncoder(file).Encode(s.measureCase(t, c)))
		must(file.Close())
	}
}
