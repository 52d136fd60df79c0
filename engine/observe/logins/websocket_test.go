package logins_test

import (
	"slices"
	"testing"
	"time"

	"sheaf/engine/health"
	"sheaf/engine/status"
)

// wantFailing checks whether both gateways take the site for one at which no device gets in.
func (r *rig) wantFailing(want bool) {
	r.t.Helper()
	for name, g := range map[string]*gateway{"site": &r.site, "hub": &r.hub} {
		e := health.Reachability{
			Now: r.now, Logins: g.table.Report(r.now),
			Access: health.Access{IsBroker: r.registry.IsServerPort},
		}
		if got := slices.ContainsFunc(e.Judge(), func(v status.Verdict) bool { return v.IsFailure }); got != want {
			r.t.Errorf("%s: the site is failing: got %t, want %t", name, got, want)
		}
	}
}

// A browser may be the only client of a site whose devices sleep.
func TestOnlyAPubSubClientMakesASiteFail(t *testing.T) {
	refuseUpgrade := func(r *rig) { r.begin(1, plainWebSocket).broker.raw(httpError(401)) }
	stomp := dialects["STOMP"]
	for name, c := range map[string]struct {
		framing   framing
		script    func(*rig)
		isFailing bool
	}{
		"a broker refuses an upgrade":     {framing{}, refuseUpgrade, true},
		"a web server refuses an upgrade": {framing{hasOtherPort: true}, refuseUpgrade, false},
		"a web server hangs up":           {framing{hasOtherPort: true}, func(r *rig) { r.begin(1, plainWebSocket).drop() }, false},
		"a web server closes with an error": {
			framing{hasOtherPort: true}, func(r *rig) { r.enter(1, plainWebSocket).broker.raw(closeFrame(1008)) }, false,
		},
		"MQTT is refused inside a WebSocket": {
			framing{hasOtherPort: true, isWebSocket: true}, func(r *rig) { r.login(1, 4, "pump", 5) }, true,
		},
		"STOMP is refused inside a WebSocket": {
			framing{hasOtherPort: true, isWebSocket: true}, func(r *rig) { r.begin(1, stomp).broker.write(stomp.refusal) }, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, c.framing)
			c.script(r)
			r.want("no ")
			r.wantFailing(c.isFailing)
		})
	}
}

// The client may follow the redirect to a server whose connections are not followed, such as one with TLS.
func TestRedirectIsNoRefusal(t *testing.T) {
	for code, want := range map[int]string{200: "no ", 301: "unknown .* redirected", 308: "unknown .* redirected", 400: "no "} {
		r := newRig(t, framing{})
		c := r.begin(1, plainWebSocket)
		c.broker.raw(httpError(code))
		c.drop()
		r.wait(time.Minute)
		r.want(want)
	}
}

func TestUpgradeEndsAnHTTPRefusalAtOnce(t *testing.T) {
	r := newRig(t, framing{})
	for range 2 {
		challenged := r.begin(1, plainWebSocket)
		challenged.broker.raw(httpError(401))
		challenged.drop()
		r.want("no .* 401")

		r.wait(time.Millisecond)
		c := r.enter(1, plainWebSocket)
		r.want(`yes .*\(1 connected now\)`)
		c.client.reset()
		r.wait(time.Minute)
	}
}

// Python's websockets closes the connection of a device that has been switched off with the code 1011.
func TestKeepaliveTimeoutCountsOnlyIfTheClientIsStillThere(t *testing.T) {
	r := newRig(t, framing{})
	c := r.enter(1, plainWebSocket)
	r.wait(time.Minute)
	c.broker.raw(closeFrame(1011))
	r.want(`yes .*\(0 connected now\)`)

	c.client.raw("\x88\x82\x00\x00\x00\x00" + number(1011))
	r.want(`no .* disconnected .*\(WebSocket close code 1011\)`)
}
