//go:build linux

package simulate

import (
	"os"
	"path/filepath"
	"testing"
)

const keptAdoptions = keptScenarios + "/adoption"

// testAdoptions checks that an adopted device is no worse off than without sheaf. Each seed passes through these stages:
//
//  1. adoptgen generates a case (adoptcase): a site with devices, their broker, and the faults.
//  2. adopttrial runs it with gateways, until all devices are back in the tunnel. It then runs the control, which has
//     no gateways and only the faults of the link and the broker. adoptrouter has the direct path.
//  3. The hosts (adoptdevice, adoptbroker and adoptconn) record what they observe (adoptrecord).
//  4. adoptinvariant, adoptwill and adoptsilence compare the two records, with the events of adoptevent and the times
//     of adoptbounds.
func testAdoptions(t *testing.T) {
	s, all := newSimulator(t), seeds(t, 50)
	for _, seed := range all {
		c := generateAdoption(seed)
		if name := os.Getenv("KEEP"); name != "" {
			store(t, c, filepath.Join(keptAdoptions, name+".json"))
		}
		s.checkAdoption(t, c, replayCommand(t, seed))
	}
	t.Logf("seeds %d to %d have run", all[0], all[len(all)-1])
}

// checkAdoption runs a case and its control, and fails the test with the findings.
func (s *simulator) checkAdoption(t *testing.T, c *adoptionCase, replay string) (adopted, control *adoptionTrial) {
	t.Helper()
	_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
	defer os.Remove(os.Getenv(replayFile))
	adopted, control = newAdoptionTrial(t, c), newAdoptionTrial(t, c)
	findings := s.run(t, adopted.adoptedPlan()).findings
	for p, what := range s.run(t, control.controlPlan(adopted.events())).findings {
		findings[p+" in the control"] = what
	}
	adopted.checkInvariants(&control.adoptionRecord)
	reportFindings(t, c, findings, replay)
	return adopted, control
}
