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

// TestDifferential compares sheaf with plain TCP. Each seed has a scenario in each of two families. With KEEP=NAME,
// the scenarios are stored for TestKeptScenarios.
func TestDifferential(t *testing.T) {
	t.Run("fleet", testFleets)
	t.Run("adoption", testAdoptions)
}

// testFleets checks that split mode does no harm to a fleet. Each seed passes through these stages:
//
//  1. diffgen, difftrait and difffleet generate a scenario (diffcase): the gateways, their faults, and the hosts.
//  2. difftrial runs it, with the gateways of diffgateway and diffupstream. After the last fault, and the time
//     that is allowed for recovery, every client has one more session.
//  3. The hosts (diffclient, diffserver, diffparty and diffdialect) record what they observe (diffrecord).
//  4. diffinvariant judges that record, with the bounds of difftimeline.
//  5. If a plain link can have the same faults, diffcompare also compares it with a run over such a link.
func testFleets(t *testing.T) {
	s, compared := newSimulator(t), 0
	all := seeds(t, 100)
	for _, seed := range all {
		c := generate(seed)
		if name := os.Getenv("KEEP"); name != "" {
			store(t, c, filepath.Join(keptScenarios, name+".json"))
		}
		if s.checkScenario(t, c, replayCommand(t, seed)) {
			compared++
		}
	}
	t.Logf("seeds %d to %d have run, and %d were also compared with plain TCP", all[0], all[len(all)-1], compared)
}

const keptScenarios = "testdata/scenarios"

// TestKeptScenarios runs the scenarios that have found a fault. They are stored, because the scenario of a seed
// changes with the generator.
func TestKeptScenarios(t *testing.T) {
	s := newSimulator(t)
	runKept(t, keptScenarios, func(t *testing.T, c *scenario, replay string) { s.checkScenario(t, c, replay) })
	runKept(t, keptAdoptions, func(t *testing.T, c *adoptionCase, replay string) { s.checkAdoption(t, c, replay) })
}

// runKept runs each scenario of a folder as a subtest.
func runKept[S scenario | adoptionCase](t *testing.T, dir string, check func(t *testing.T, s *S, replay string)) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if len(files) == 0 {
		t.Fatal("no scenarios in", dir, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			check(t, load[S](t, file), fmt.Sprintf("make simulate RUN=%s TRACE=1", t.Name()))
		})
	}
}

// checkScenario fails the test with the findings of a scenario. It reports whether that was compared with plain TCP.
func (s *simulator) checkScenario(t *testing.T, c *scenario, replay string) (compared bool) {
	t.Helper()
	_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
	defer os.Remove(os.Getenv(replayFile))
	split := newTrial(t, c)
	findings := s.run(t, split.splitPlan()).findings
	split.checkInvariants()
	compared = c.isComparable()
	if compared {
		plain := newTrial(t, split.control())
		maps.Copy(findings, s.run(t, plain.plainPlan()).findings)
		split.compareHarm(plain)
		if split.isUndisturbed() && plain.isUndisturbed() {
			split.compareTimes(plain)
		}
	}
	reportFindings(t, c, findings, replay)
	return compared
}

// reportFindings fails the test if a scenario has any findings.
func reportFindings(t *testing.T, c fmt.Stringer, findings map[promise]string, replay string) {
	t.Helper()
	var found string
	for _, promise := range slices.Sorted(maps.Keys(findings)) {
		found += fmt.Sprintf("FINDING %s: %s\n", promise, findings[promise])
	}
	if found != "" {
		t.Errorf("%v\n%srepeat with: %s", c, found, replay)
	}
}

func store[S scenario | adoptionCase](t *testing.T, s *S, path string) {
	text, err := json.Marshal(s)
	must(err)
	for _, start := range []string{`"Faults"`, `{"Kind"`, `{"Addr"`, `{"Site"`} {
		text = bytes.ReplaceAll(text, []byte(start), []byte("\n"+start))
	}
	if err := os.WriteFile(path, append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

func load[S scenario | adoptionCase](t *testing.T, path string) (s *S) {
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
