//go:build linux

package simulate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestDifferential checks safety and recovery. Each seed has a scenario in each family, and with KEEP=NAME
// that is stored for TestKeptScenarios. A scenario of a fleet passes through these stages:
//
//  1. diffgen, difftrait and difffleet generate it (diffcase), and diffadoption turns it into an adopted fleet.
//  2. difftrial runs it, with the gateways of diffgateway and diffupstream.
//  3. The hosts (diffclient, diffserver, diffparty and diffdialect) record what they observe (diffrecord).
//  4. diffrecovery gives every client one more session after the last fault.
//  5. diffsafety judges the record, with the failures that diffcause finds.
//
// A case of adoption passes through the files whose names begin with adopt in the same way, and a case of
// keepalives through those that begin with beat.
func TestDifferential(t *testing.T) {
	t.Run("fleet", func(t *testing.T) { runSeeds(t, 100, generate, keptScenarios, (*simulator).checkScenario) })
	t.Run("adopted-fleet", func(t *testing.T) { runSeeds(t, 50, generateAdoptedFleet, keptScenarios, (*simulator).checkScenario) })
	t.Run("adoption", func(t *testing.T) { runSeeds(t, 50, generateAdoption, keptAdoptions, (*simulator).checkAdoption) })
	t.Run("keepalives", func(t *testing.T) { runSeeds(t, 20, generateBeats, keptBeats, (*simulator).checkBeats) })
	if testing.Short() { // Each of the remaining scenarios simulates many hours.
		return
	}
	t.Run("ways", func(t *testing.T) { runSeeds(t, 15, generateWays, keptAdoptions, (*simulator).checkAdoption) })
	t.Run("neighbours", func(t *testing.T) { runSeeds(t, 10, generateNeighbours, keptAdoptions, (*simulator).checkAdoption) })
}

// These folders hold the stored scenarios.
const (
	keptScenarios = "testdata/scenarios"
	keptAdoptions = "testdata/scenarios/adoption"
	keptBeats     = "testdata/scenarios/keepalives"
	keptRestarts  = "testdata/scenarios/restarts"
)

// A storedCase is a scenario of any family.
type storedCase interface {
	scenario | adoptionCase | beatCase
}

// runSeeds checks the scenarios of a family. It stores them in dir if KEEP is set.
func runSeeds[S storedCase, Run any](t *testing.T, count uint64, generate func(uint64) *S, dir string, check func(*simulator, *testing.T, *S, string) Run) {
	s, all := newSimulator(t), seeds(t, count)
	for _, seed := range all {
		c := generate(seed)
		if name := os.Getenv("KEEP"); name != "" {
			store(t, c, filepath.Join(dir, name+".json"))
		}
		check(s, t, c, replayCommand(t, seed))
	}
	t.Logf("seeds %d to %d have run", all[0], all[len(all)-1])
}

// TestKeptScenarios runs the scenarios that have found a fault. They are stored, because the scenario of a seed
// changes with the generator.
func TestKeptScenarios(t *testing.T) {
	s := newSimulator(t)
	runKept(t, keptScenarios, fleetBounds, s.checkScenario)
	runKept(t, keptAdoptions, adoptionBounds, s.checkAdoption)
	runKept(t, keptBeats, nil, s.checkBeats)
	runKept(t, keptRestarts, nil, s.checkRestarts)
}

// runKept runs each scenario of a folder as a subtest, with its bound if it has one.
func runKept[S storedCase, Run any](t *testing.T, dir string, bounds map[string]func(*testing.T, Run), check func(*testing.T, *S, string) Run) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if len(files) == 0 {
		t.Fatal("no scenarios in", dir, err)
	}
	for name := range bounds {
		if !slices.Contains(files, filepath.Join(dir, name+".json")) {
			t.Errorf("the bound %s has no scenario", name)
		}
	}
	for _, file := range sample(8, files) {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		t.Run(name, func(t *testing.T) {
			run := check(t, load[S](t, file), replayOf(t))
			if bound := bounds[name]; bound != nil {
				bound(t, run)
			}
		})
	}
}

// replayOf returns the command that repeats a test without a seed.
func replayOf(t *testing.T) string { return fmt.Sprintf("make simulate RUN=%s TRACE=1", t.Name()) }

func (s *simulator) checkScenario(t *testing.T, c *scenario, replay string) *trial {
	t.Helper()
	run := newTrial(t, c)
	s.judge(t, run, run.splitPlan(), replay)
	return run
}

func (s *simulator) checkAdoption(t *testing.T, c *adoptionCase, replay string) *adoptionTrial {
	t.Helper()
	run := newAdoptionTrial(t, c)
	s.judge(t, run, run.adoptedPlan(), replay)
	return run
}

// A judgedRun is a run of a scenario that can judge its own record.
type judgedRun interface {
	fmt.Stringer
	checkSafety()
	checkRecovery()
}

// findingsOf simulates the plan of a run with gateways, and returns what the two checks find.
func (s *simulator) findingsOf(t *testing.T, run judgedRun, p *plan) map[promise]string {
	findings := s.run(t, p).findings
	run.checkSafety() // The checks add to the same map.
	run.checkRecovery()
	return findings
}

// judge fails the test with the findings of a run.
func (s *simulator) judge(t *testing.T, run judgedRun, p *plan, replay string) {
	t.Helper()
	_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
	defer os.Remove(os.Getenv(replayFile))
	findings := s.findingsOf(t, run, p)
	var found string
	for _, promise := range slices.Sorted(maps.Keys(findings)) {
		found += fmt.Sprintf("%s: %s: %s\n", promise.check(), promise, findings[promise])
	}
	if found != "" {
		t.Errorf("%v\n%srepeat with: %s", run, found, replay)
	}
}

// check returns the name of the check to which a promise belongs.
func (p promise) check() string {
	switch p {
	case unserved, unnoticed, unsettled, staysDirect, staysExpensive, disturbed:
		return "RECOVERY"
	}
	return "SAFETY"
}

func store[S storedCase](t *testing.T, s *S, path string) {
	text, err := json.Marshal(s)
	must(err)
	for _, start := range []string{`"Faults"`, `{"Kind"`, `{"Addr"`, `{"Site"`, `{"Library"`} {
		text = bytes.ReplaceAll(text, []byte(start), []byte("\n"+start))
	}
	if err := os.WriteFile(path, append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

func load[S storedCase](t *testing.T, path string) (s *S) {
	text, err := os.ReadFile(path)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(&s)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}
