package doctor

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"sheaf/engine"
)

// TestDoctorLoop finds an endpoint that leads through the tunnel itself.
func TestDoctorLoop(t *testing.T) {
	p := newFakeHost(t)
	p.config = strings.Replace(p.config, "127.0.0.1:9", "10.2.0.1:9", 1)
	_, d := p.examine(t, nil)
	var out bytes.Buffer
	d.out = &out
	d.checkPeers(t.Context())
	if !strings.Contains(out.String(), "the tunnel would lead into itself") || d.failures != 1 {
		t.Error(out.String())
	}
}

// TestDoctorAsks holds what is made of the states of a running gateway's peers.
func TestDoctorAsks(t *testing.T) {
	for _, test := range []struct {
		peer   engine.PeerStatus
		called bool // by the peer: it has no endpoint
		line   string
		mend   string
	}{
		{engine.PeerStatus{Connected: true, Up: true, Carrier: "quic", Remote: "x"}, false, "ok peer datacentre is up over quic with x", ""},
		{engine.PeerStatus{Connected: true, Error: "versions 2 to 2 here, 1 to 1 there", Cause: engine.CauseNewer}, false, "FAIL peer datacentre is connected, but: versions 2 to 2 here, 1 to 1 there", "upgrade sheaf there"},
		{engine.PeerStatus{Connected: true, Error: "e", Cause: engine.CauseOlder}, true, "FAIL peer datacentre is connected, but: e", "upgrade sheaf here"},
		{engine.PeerStatus{Connected: true, Error: "e", Cause: engine.CauseVersion}, true, "FAIL peer", "upgrade the older"},
		{engine.PeerStatus{Connected: true, Error: "3 epochs in a row"}, false, "FAIL peer datacentre is connected, but: 3 epochs", "logs of both"},
		{engine.PeerStatus{Error: "e", Cause: engine.CauseVersion}, true, "FAIL peer datacentre is down: e", "upgrade the older"},
		{engine.PeerStatus{Error: "e", Cause: engine.CauseKey}, false, "FAIL peer datacentre is down: e", "fingerprint of this"},
		{engine.PeerStatus{}, false, "FAIL peer datacentre is down: no answer yet", "start the gateway there"},
		{engine.PeerStatus{Error: "e"}, true, "warn peer datacentre has not called", "this one on :4747; the log tells of 2 calls"},
	} {
		p := newFakeHost(t)
		if test.called {
			p.config = "listen = \":4747\"\n" + strings.Replace(p.config, "endpoint = \"127.0.0.1:9\"\n", "", 1)
		}
		test.peer.Name = "datacentre"
		_, d := p.examine(t, &engine.Status{Strangers: 2, Peers: []engine.PeerStatus{test.peer}})
		var out bytes.Buffer
		d.out = &out
		d.checkPeers(t.Context())
		text := strings.Join(strings.Fields(out.String()), " ")
		if !strings.HasPrefix(text, test.line) || !strings.Contains(text, test.mend) || (test.mend != "") != strings.Contains(text, "mend: ") {
			t.Errorf("%+v:\n%s", test.peer, &out)
		}
	}
}

// Of 100 peers the one whose trouble is its own is not lost among the others.
func TestDoctorManyPeers(t *testing.T) {
	cfg, running := &engine.Config{}, &engine.Status{}
	for i := range 100 {
		s := engine.PeerStatus{Name: fmt.Sprint("site", i), Up: i < 88}
		switch {
		case i == 99:
			s.Cause = engine.CauseKey
		case i >= 99-maxSimilar:
			s.Cause = engine.CauseRoute
		}
		cfg.Peers = append(cfg.Peers, engine.Peer{Name: s.Name, Endpoint: fmt.Sprint("127.0.0.1:", 4000+i)})
		running.Peers = append(running.Peers, s)
	}
	for all, lines := range map[bool]int{false: 29, true: 112} {
		var out bytes.Buffer
		d := &doctor{cfg: cfg, running: running, all: all, out: &out}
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
