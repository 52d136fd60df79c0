package doctor

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/lane"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// TestDoctorLoop finds an endpoint inside the peer's own subnet.
func TestDoctorLoop(t *testing.T) {
	p := newFakeHost(t)
	p.config = strings.Replace(p.config, "127.0.0.1:9", "10.2.0.1:9", 1)
	_, d := p.examine(t, nil)
	var out bytes.Buffer
	d.out = &out
	if !d.resolve(&d.cfg.Peers[0], d.lookUp(t.Context())[0]) || !strings.Contains(out.String(), "is inside allowed 10.2.0.0/24") {
		t.Errorf("want the endpoint resolved, and reported as inside allowed 10.2.0.0/24:\n%s", out.String())
	}
}

// TestDoctorAsks holds what is made of the states of a running gateway's peers.
func TestDoctorAsks(t *testing.T) {
	for _, test := range []struct {
		peer   status.Peer
		called bool // by the peer: it has no endpoint
		line   string
		fix    string
	}{
		{status.Peer{Connected: true, Up: true, Carrier: "quic", Remote: "x", RTT: time.Second, Loss: 0.1}, false, "ok peer datacentre is up over quic with x, round trip 1000.0 ms, loss 10.0%", ""},
		{status.Peer{Connected: true, Error: "versions 2 to 2 here, 1 to 1 there", Cause: status.CauseNewer}, false, "FAIL peer datacentre is connected, but: versions 2 to 2 here, 1 to 1 there", "upgrade sheaf on the peer"},
		{status.Peer{Connected: true, Error: "e", Cause: status.CauseOlder}, true, "FAIL peer datacentre is connected, but: e", "upgrade sheaf on this host"},
		{status.Peer{Connected: true, Error: "e", Cause: status.CauseVersion}, true, "FAIL peer", "upgrade the older"},
		{status.Peer{Connected: true, Error: "3 epochs in a row"}, false, "FAIL peer datacentre is connected, but: 3 epochs", "logs of both"},
		{status.Peer{Error: "e", Cause: status.CauseVersion}, true, "FAIL peer datacentre is down: e", "upgrade the older"},
		{status.Peer{Error: "e", Cause: status.CauseKey}, false, "FAIL peer datacentre is down: e", "fingerprint of this"},
		{status.Peer{Error: "e", Cause: status.CauseReplaced}, false, "FAIL peer datacentre is down: e", "key: if one gateway replaces the other, stop the old one, keep the new one's files, and restart"},
		{status.Peer{Up: true, Symptoms: status.Symptoms{Clones: []string{"a", "b"}}}, true, "FAIL peer datacentre has a cloned key", "fix: if one gateway replaces the other, stop the old one, keep the new one's files, and restart"},
		{status.Peer{Error: "e", NextAttempt: time.Time{}.Add(time.Minute)}, false, "FAIL peer datacentre is down: e; next attempt in 1 min 0 s", "start"},
		{status.Peer{Endpoint: "127.0.0.1:9"}, false, "FAIL peer datacentre is down: no answer yet", "start the peer's gateway"},
		{status.Peer{Error: "e"}, true, "warn peer datacentre has not connected", "this one on :4747; this gateway has refused 2 connection attempts"},
	} {
		p := newFakeHost(t)
		if test.called {
			p.config = "listen = \":4747\"\n" + strings.Replace(p.config, "endpoint = \"127.0.0.1:9\"\n", "", 1)
		}
		test.peer.Name = "datacentre"
		_, d := p.examine(t, &engine.Status{Strangers: 2, Peers: []status.Peer{test.peer}})
		var out bytes.Buffer
		d.out = &out
		d.checkPeers(t.Context())
		text := strings.Join(strings.Fields(out.String()), " ")
		if !strings.HasPrefix(text, test.line) || !strings.Contains(text, test.fix) || (test.fix != "") != strings.Contains(text, "fix: ") {
			t.Errorf("%+v: want the line %q and the fix %q in:\n%s", test.peer, test.line, test.fix, &out)
		}
	}
}

// Of 100 peers the one whose trouble is its own is not lost among the others.
func TestDoctorManyPeers(t *testing.T) {
	cfg, running := &engine.Config{}, &engine.Status{}
	for i := range 100 {
		s := status.Peer{Name: fmt.Sprint("site", i), Up: i < 88}
		switch {
		case i == 99:
			s.Cause = status.CauseKey
		case i >= 99-maxSimilar:
			s.Cause = status.CauseRoute
		}
		cfg.Peers = append(cfg.Peers, engine.Peer{Name: s.Name, Endpoint: fmt.Sprint("127.0.0.1:", 4000+i)})
		running.Peers = append(running.Peers, s)
	}
	for all, lines := range map[bool]int{false: 29, true: 112} {
		var out bytes.Buffer
		d := &doctor{host: &host{links: fakePath{}}, cfg: cfg, running: running, all: all, out: &out}
		d.checkPeers(t.Context())
		d.reportOmitted()
		text := out.String()
		counted := strings.Contains(text, "and 83 more") && strings.Contains(text, "and 1 more")
		if strings.Count(text, "\n") != lines || d.failures != 12 || !strings.Contains(text, "site99 is down") || counted == all {
			t.Errorf("%d failures\n%s", d.failures, text)
		}
	}
}

// The worst metric wins over the routes that refuse.
func TestDoctorMetric(t *testing.T) {
	for metric, ok := range map[string]bool{"-1": false, "0": true, "2130706431": true, "2130706432": false} {
		p := newFakeHost(t)
		p.config = strings.Replace(p.config, "[tun]", "[tun]\nmetric = "+metric, 1)
		if out, d := p.examine(t, nil); (d.cfg != nil) != ok {
			t.Errorf("metric = %s:\n%s", metric, out)
		}
	}
}

func TestHubThatAnswersGetsNoAdviceOnFirewalls(t *testing.T) {
	_, d := newFakeHost(t).examine(t, nil)
	for reason, want := range map[tunnel.Reason]string{
		tunnel.ReasonDraining:  "sheaf drain --undo",
		tunnel.ReasonFull:      "sheaf doctor",
		tunnel.ReasonUnhealthy: "sheaf doctor",
	} {
		fix := d.fixForOutage(t.Context(), "127.0.0.1:9", lane.CauseOf(&tunnel.Deferral{Reason: reason}))
		if !strings.HasSuffix(fix.Words, want) {
			t.Errorf("%v: the fix is %s, want it to end in %q", reason, fix, want)
		}
	}
}

func TestFixesForUnansweredQUICNameTheListenAddress(t *testing.T) {
	const listen = `listen = "ADDRESS:4747"`
	var out strings.Builder
	hub := status.Peer{Name: "hub", Up: true, NotPreferred: "quic: no answer"}
	d := &doctor{out: &out, running: &status.Gateway{Peers: []status.Peer{hub}}}
	d.checkWarnings()
	if !strings.Contains(out.String(), listen) {
		t.Errorf("want the fix to name %s:\n%s", listen, &out)
	}

	for carriers, want := range map[string]bool{`["quic"]`: true, `["quic", "tls"]`: false} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.joinAsRouter(nil, nil)
		x.top("carrier = " + carriers)
		_, site := x.examine(t, x.status)
		if fix := site.fixForCause("hub:4747", ""); strings.Contains(fix.Words, listen) != want {
			t.Errorf("with %s: %s", carriers, fix.Words)
		}
	}
}
