//go:build linux

package simulate

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestDifferential checks that whatever works over plain TCP works in split mode. Each seed passes
// through these stages:
//
//  1. diffcase_test.go and difftrait_test.go generate a link, its faults, and the behaviour of clients and servers.
//  2. difftrial_test.go runs that three times over a plain link, and once in split mode. The plain
//     runs differ in the timing of the faults and in their losses, which shows what depends on luck.
//  3. The hosts (diffclient, diffserver, diffparty and diffdialect) record what they observe (diffrecord).
//  4. difforacle_test.go finds what went worse in split mode than in every plain run.
//  5. The test fails for each difference that diffpermit_test.go does not explain.
func TestDifferential(t *testing.T) {
	s, needed := newSimulator(t), map[string]int{}
	for _, seed := range seeds(t, 100) {
		c, replay := generate(seed), replayCommand(t, seed)
		_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
		if found := s.differ(t, c, needed); len(found) > 0 {
			const most = 6
			t.Errorf("%v\n%d differences from a plain link, of which the first are:\n\t%s\nrepeat with: %s",
				c, len(found), strings.Join(found[:min(len(found), most)], "\n\t"), replay)
		}
		_ = os.Remove(os.Getenv(replayFile))
	}
	for _, p := range permitted {
		t.Logf("%5d differences needed the permission %q", needed[p.name], p.name)
	}
}

// differ runs a scenario and describes what is wrong. It counts the permissions that were needed.
func (s *simulator) differ(t *testing.T, c *scenario, needed map[string]int) (found []string) {
	run := func(p *plan) {
		findings := s.run(t, p).findings
		for _, promise := range slices.Sorted(maps.Keys(findings)) {
			found = append(found, fmt.Sprintf("%s %s (plain link: %v)", promise, findings[promise], p.plain))
		}
	}
	var plain []*trial
	margin := 2*c.link.RTT() + 200*ms
	for i, shift := range []time.Duration{0, -margin, margin} {
		plain = append(plain, &trial{scenario: c, shift: shift})
		run(plain[i].plainPlan(i))
	}
	split := &trial{scenario: c}
	run(split.splitPlan())
	for _, d := range compare(split, plain) {
		if !d.isPermitted(needed) {
			found = append(found, d.String())
		}
	}
	return found
}
