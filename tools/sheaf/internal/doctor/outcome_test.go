package doctor

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

// Each site has a server of its own and shares the broker, whose probe changes the first site's verdict.
func TestOutcomeFollowsTheProbes(t *testing.T) {
	broker := netip.MustParseAddrPort("10.2.0.10:1883")
	for _, sites := range []uint16{maxProbes - 1, maxProbes} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		var probes atomic.Int32
		var brokerProbed atomic.Bool
		path := x.serve("unix", filepath.Join(x.dir, "c.sock"), nil, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/try" {
				probes.Add(1)
				brokerProbed.CompareAndSwap(false, r.URL.Query().Get("server") == broker.String())
				json.NewEncoder(w).Encode(status.Trial{})
				return
			}
			var s status.Gateway
			for i := range sites {
				s.Peers = append(s.Peers, status.Peer{
					Name: fmt.Sprint("site-", i), Up: true, Servers: []netip.AddrPort{netip.AddrPortFrom(broker.Addr(), i+1), broker},
					Verdicts: []status.Verdict{{Question: status.QuestionReachability, Answer: status.AnswerUnknown, Text: "evidence"}},
				})
			}
			if brokerProbed.Load() {
				s.Peers[0].Verdicts[0].Answer = status.AnswerNo
			}
			json.NewEncoder(w).Encode(s)
		})
		clitest.Must(t, os.Chmod(path, 0o600))
		out := strings.Join(x.findings("outcome"), "\n")
		clitest.WantWords(t, out, "warn reachability site-0: evidence", fmt.Sprintf("skip reachability %d peers, such as site-1", sites-1))
		if probes.Load() != maxProbes || strings.Contains(out, "1 more server not probed") != (sites == maxProbes) {
			t.Errorf("%d probes:\n%s", probes.Load(), out)
		}
	}
}

func TestSiteWhoseClientsAreAllRefusedFails(t *testing.T) {
	var out strings.Builder
	refused := status.Verdict{Question: status.QuestionReachability, Answer: status.AnswerNo, Text: "refused", IsFailure: true}
	d := &doctor{out: &out, running: &status.Gateway{Peers: []status.Peer{{Verdicts: []status.Verdict{refused}}}}}
	d.reportVerdicts(status.QuestionReachability, subjectReachability)
	if d.failures != 1 || !strings.Contains(out.String(), "no client gets in") {
		t.Errorf("want one failure, which says that no client gets in:\n%s", &out)
	}
}

func TestBanIsOneFaultAtTheHub(t *testing.T) {
	server := netip.MustParseAddrPort("192.0.2.3:8883")
	site := status.Peer{
		Up: true, Paths: &status.Paths{Direct: 1},
		Settings: &status.Settings{State: status.SettingsCurrent, Local: []string{"adopt"}, Why: "cannot adopt it"},
	}
	adopted := status.AdoptedServer{Addresses: []netip.AddrPort{server}, Faults: []string{"refused"}, ConnectionFault: "refused"}
	for warnings, verdicts := range map[uint64][]status.Verdict{2: nil, 0: {{Server: server}}} {
		var out strings.Builder
		site.Verdicts = verdicts
		d := &doctor{out: &out, running: &status.Gateway{Peers: []status.Peer{site}, Adopted: []status.AdoptedServer{adopted}}}
		d.checkAdoptedServers(t.Context())
		d.checkSettings()
		if d.warnings != warnings {
			t.Errorf("with %d verdicts:\n%s", len(verdicts), &out)
		}
	}
}

func TestSiteWithoutTrafficProbesItsInvitedBroker(t *testing.T) {
	for broker, probed := range map[string]bool{"10.2.0.10:1883": true, "10.3.0.10:1883": false} {
		x := &trial{T: t, fakeHost: newFakeHost(t), broken: true}
		x.top(clitest.JoinComment("", broker, ""))
		x.start()
		x.status.Peers[0].Verdicts = []status.Verdict{{Question: status.QuestionReachability, Answer: status.AnswerUnknown}}
		if out := strings.Join(x.findings("outcome"), "\n"); strings.Contains(out, "warn broker "+broker+" refuses") != probed {
			t.Errorf("%s: want a probe: %v\n%s", broker, probed, out)
		}
	}
}
