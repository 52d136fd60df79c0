package health

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/observe/logins"
	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
)

func TestEveryReasonIsExplained(t *testing.T) {
	reasons := []reply.Reason{{Protocol: reply.STOMP}}
	for code := range uint16(reply.NATSSlowConsumer + 1) {
		reasons = append(reasons, reply.Reason{Protocol: reply.NATS, Code: code})
	}
	for code := range uint16(5000) {
		for _, p := range []reply.Protocol{reply.AMQP09, reply.AMQP10, reply.WebSocket} {
			reasons = append(reasons, reply.Reason{Protocol: p, Code: code})
		}
	}
	for _, why := range reasons {
		if text, fix := explain(why, "permit it"); text == "" || strings.HasPrefix(text, " ") || fix.IsEmpty() {
			t.Errorf("%v: got %q with the fix %q, want both", why, text, fix.Words)
		}
	}
}

// The devices are on the direct path before their site reports that.
func TestAllowListIsNotTakenForAMissingRoute(t *testing.T) {
	c := login(logins.Refused, logins.Terminated, broker.Port())
	c.Reason = reply.Forbidden
	e := atHub()
	e.Logins.Clients = []logins.Client{c}
	e.Access.Adopted = []netip.AddrPort{broker}
	e.Bypass = &Bypass{Site: "plant", Adopts: true, Paths: new(status.Paths)}
	if v := e.Judge()[0]; v.IsFailure || !strings.Contains(v.Text, "403") {
		t.Errorf("got %+v, want a warning with the status 403", v)
	}

	e.Bypass.Found = []Bypassing{{Server: broker, Cause: NotSteered}}
	wantVerdicts(t, "the same server", e.JudgeBypass(e.Judge()), "unknown .* HTTP 403 through the tunnel")
	e.Bypass.Found[0].Server = netip.AddrPortFrom(broker.Addr(), 443)
	wantVerdicts(t, "another server", e.JudgeBypass(e.Judge()), "no .* although the server is adopted")

	e.Bypass.Found = nil
	e.Bypass.Paths = &status.Paths{Direct: 1, DirectWhy: waycount.UpgradeForbidden}
	wantVerdicts(t, "the site has reported", e.JudgeBypass(e.Judge()), `no 1 device .* HTTP 403 \| if the server admits only`)
	e.Bypass.Paths.DirectWhy = waycount.TurnedAway
	if v := e.Judge()[0]; !v.IsFailure {
		t.Errorf("got %+v, want a failure, because the direct path is refused too", v)
	}
}
