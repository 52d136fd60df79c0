package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestOutputEndsWithOneCause(t *testing.T) {
	unreached := &engine.Status{Peers: []status.Peer{{Verdicts: []status.Verdict{{Server: netip.MustParseAddrPort("10.2.0.10:1883")}}}}}
	subjects := map[string]subject{"port": subjectClosedPort}
	for _, s := range []subject{
		subjectReachability, subjectFirewall, subjectBridge, subjectPeer, subjectAdoption, subjectLAN, subjectKey, subjectBuffers,
		subjectBroker, subjectForwarding, subjectClock, subjectSavings, subjectTerminate, subjectControl, subjectFallback,
	} {
		subjects[s.label] = s
	}
	for _, c := range []struct {
		findings string // Each is a subject, after "!" for a failure or "?" for a check that could not be made.
		running  *engine.Status
		want     string
	}{
		{"!reachability,!firewall,!bridge", unreached, "firewall"},
		{"!bridge,!peer,adoption", nil, "peer"},
		{"!reachability,!firewall,LAN", unreached, "LAN"},
		{"!firewall,port,peer", nil, "port"},
		{"LAN,!peer", nil, "peer"},
		{"!peer,!key", nil, "key"},
		{"!reachability,UDP buffers,broker", unreached, "broker"},
		{"!reachability,forwarding", nil, "reachability"},
		{"!reachability,?firewall,!bridge", unreached, "reachability"},
		{"reachability,!bridge", nil, "bridge"},
		{"clock,savings,reachability", nil, "reachability"},
		{"clock,savings", nil, "savings"},
		{"UDP buffers,key,terminate", nil, "terminate"},
		{"clock,UDP buffers,key,control,fallback,?firewall", nil, ""},
	} {
		var out strings.Builder
		d := &doctor{out: &out, running: c.running}
		for finding := range strings.SplitSeq(c.findings, ",") {
			report, label := d.warn, strings.TrimLeft(finding, "!?")
			switch finding[0] {
			case '!':
				report = d.fail
			case '?':
				report = d.caution
			}
			report(subjects[label], plain("repair "+label), "%s is wrong", label)
		}
		out.Reset()
		d.printCause()
		want := "start with: " + c.want + " is wrong\n       fix: repair " + c.want + "\n"
		if c.want == "" {
			want = ""
		}
		if out.String() != want {
			t.Errorf("%s: got %q", c.findings, &out)
		}
	}
}

func TestStoppedGatewayIsTheCauseButNoFailure(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.config = strings.Replace(x.config, `endpoint = "127.0.0.1:9"`, "", 1)
	x.top(`listen = "` + x.port() + `"`)
	x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
	var out strings.Builder
	if err := x.doctor(t, &out).run(t.Context()); err != nil {
		t.Errorf("doctor ends with %v, want no failure:\n%s", err, &out)
	}
	clitest.WantWords(t, out.String(), "start with: no gateway is running", "fix: start it: sudo sheaf up")
}

func TestOnlyPassedChecksOfTheHostAreFolded(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, folds: true}
	d.ok(subjectKey, "hidden")
	d.ok(subjectClock, "hidden")
	d.ok(subjectPeer, "is up")
	d.skip(subjectMTU, "is unknown")
	d.warn(subjectFirewall, remedy{}, "may drop")
	d.reportOmitted()
	want := "ok peer is up skip MTU is unknown warn firewall may drop ok host 2 checks passed (use --verbose to list them)"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("doctor prints %q, want %q", got, want)
	}
}
