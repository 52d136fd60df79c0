//go:build linux

package e2e

import (
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

func TestSetupsCoverEveryPair(t *testing.T) {
	for _, a := range deployment.Setups {
		for _, b := range deployment.Setups {
			for i, first := range a.Choices() {
				for j, second := range b.Choices()[:i] {
					both := func(s deployment.Setup) bool { return s.Choices()[i] == first && s.Choices()[j] == second }
					if !slices.ContainsFunc(deployment.Setups, both) {
						t.Fatalf("no set-up combines %s with %s", first, second)
					}
				}
			}
		}
	}
}

func TestOrdinarySetups(t *testing.T) { testSetups(t, deployment.Setups[:deployment.SampledSetups]) }

func TestMoreOrdinarySetups(t *testing.T) {
	testSetups(t, deployment.Setups[deployment.SampledSetups:])
}

// testSetups checks in each set-up that the messages arrive, that they cost less than without a tunnel,
// and that doctor passes at both ends until something is broken, first at the broker and then on the way to it.
func testSetups(t *testing.T, setups []deployment.Setup) {
	lab.ParallelUnlimited(t)
	for _, s := range setups {
		t.Run(strings.Join(s.Choices(), "-"), func(t *testing.T) {
			l := deployment.New(t, s)
			plain := l.MeasureControl()
			l.Enrol()
			tunnelled := l.Measure(l.Route)
			t.Logf("%d bytes through the tunnel, and %d without it", tunnelled, plain)
			if tunnelled >= plain {
				t.Error("the tunnel saves nothing")
			}
			if s.StaysEncrypted() {
				l.Plant.WantOutput("sheaf doctor", `skip +reachability +only the TCP connection [^\n]*TLS hides`)
				l.Decrypt()
			}
			for _, h := range []*userhost.Host{l.Plant, l.Hub} {
				h.WantOutput("sheaf doctor", deployment.AllServed+`.*ok +savings.*\n(all checks passed|no problems found).*exit 0`)
			}
			s.BreakBroker(l)
			h, finding := s.InjectFault(l)
			h.WantOutput("sheaf doctor", `(warn|FAIL) +(?-s:`+finding+`)`)
		})
	}
}
