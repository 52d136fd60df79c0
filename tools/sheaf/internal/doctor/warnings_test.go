package doctor

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/base/recent"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestWarningsOfTheStatusAreReported(t *testing.T) {
	for want, spoil := range map[string]func(*status.Gateway){
		"billing monthly usage: disk full": func(s *status.Gateway) { s.Month = &status.Month{Fault: "disk full"} },
		"budget hub: the month's forecast": func(s *status.Gateway) { s.Peers[0].Bill.Forecast, s.Peers[0].Bill.Budget = 2, 1 },
		"transport hub: not using":         func(s *status.Gateway) { s.Peers[0].NotPreferred = "quic: no answer" },
		"fallback hub: its traffic":        func(s *status.Gateway) { s.Peers[0].Plain = true },
		"limits hub: throttled":            func(s *status.Gateway) { s.Peers[0].Throttled = time.Second },
		"limits hub: 1 epoch":              func(s *status.Gateway) { s.Peers[0].Memory.Ended = 1 },
		"packets TUN interface: 1 packet":  func(s *status.Gateway) { s.Losses.Untaken = 1 },
		"interface this host: no rule":     func(s *status.Gateway) { s.Faults = []string{"no rule"} },
		"peer files not applied: overlap":  func(s *status.Gateway) { s.PeerFaults = []string{"overlap"} },
		"upstream upstream a:1: bad key":   func(s *status.Gateway) { s.Upstreams = []status.Upstream{{To: "a:1", Fault: "bad key"}} },
		"guests VM ports: 1 packet":        func(s *status.Gateway) { s.Guests = &status.Guests{Spoofed: 1} },
	} {
		var out strings.Builder
		d := &doctor{out: &out, running: &status.Gateway{Peers: []status.Peer{{Name: "hub", Up: true}}}}
		spoil(d.running)
		d.checkWarnings()
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, "warn "+want) || !strings.Contains(got, " fix: ") {
			t.Errorf("got %q, want a warning %q with a fix", got, want)
		}
	}
}

func TestForwardThatCannotListenFails(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, cfg: new(engine.Config), running: &status.Gateway{Stack: &netstack.StackStats{ForwardFault: "cannot listen"}}}
	d.checkUserspace(t.Context())
	d.checkWarnings()
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, "FAIL forward cannot listen") || strings.Contains(got, "warn") {
		t.Errorf("doctor prints %q, want a failure that the forward cannot listen, and no warning", got)
	}
}

func TestFixForTheTransportHasQUICsPathMTU(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, running: &status.Gateway{Peers: []status.Peer{{Name: "hub", Up: true, NotPreferred: "quic: no answer"}}}}
	d.checkWarnings()
	if got := out.String(); !strings.Contains(got, "packets of 1228 bytes (1248 over IPv6)") {
		t.Errorf("doctor prints %q, want packets of 1228 bytes (1248 over IPv6)", got)
	}
}

func TestExplainedWarningsAreNotRepeated(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, running: &status.Gateway{
		Draining: true, Faults: []string{"the route is missing"}, PeerFaults: []string{"a.toml: line 1"},
		TLSServers: []status.TLSServer{{Fault: "bad key"}}, Bills: &status.Bills{Fault: "disk full"},
	}}
	d.fail(subjectRoutes, plain("restart"), "a subnet has no route")
	d.fail(subjectPeerFiles, plain("correct it"), "a.toml is invalid")
	d.warn(subjectAdoption, plain("correct it"), "broker:8883: bad key")
	out.Reset()
	d.checkWarnings()
	if got := out.String(); d.warnings != 2 || !strings.Contains(got, "disk full") {
		t.Errorf("got %q, want only the full disk", got)
	}
}

func TestOnlyRecentDropsBlameTheReversePathFilter(t *testing.T) {
	for growth, want := range map[uint64]string{0: "ok", 1: "warn"} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.start()
		x.status.Recent = recent.Counts{recent.ReversePathDrops: growth}
		x.set(t, "/proc/sys/net/ipv4/conf/all/rp_filter", "1")
		x.set(t, "/proc/net/netstat", "TcpExt: IPReversePathFilter\nTcpExt: 7\n")
		clitest.WantWords(t, strings.Join(x.findings("rp_filter"), "\n"), want+" rp_filter")
	}
}

func TestOnlyRecentBadLinesAreReported(t *testing.T) {
	for growth := range uint64(2) {
		d := &doctor{out: new(strings.Builder), running: new(status.Gateway)}
		d.running.Recent = recent.Counts{recent.BadLines: growth}
		d.checkSecrets(&status.Secrets{Bad: 7})
		if d.warnings != growth {
			t.Errorf("%d warnings for %d recent lines", d.warnings, growth)
		}
	}
}
