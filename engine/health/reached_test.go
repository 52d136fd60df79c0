package health

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
)

func TestReachedNeedsAClientThatHasNotFailedSince(t *testing.T) {
	connected, hidden := attemptAt(broker, observe.Connected, time.Second), login(logins.Unseen, logins.TLS, mqttPort)
	probe := func(r observe.Result) observe.Attempt {
		return observe.Attempt{Server: broker, Result: r, At: 2 * time.Second}
	}
	with := func(e Reachability, clients ...logins.Client) Reachability {
		e.Logins.Clients = clients
		return e
	}
	accepted := login(logins.Accepted, logins.Unencrypted, mqttPort)
	for name, c := range map[string]struct {
		evidence Reachability
		want     status.Login
	}{
		"a login":               {with(atHub(), hidden, accepted), status.LoginAccepted},
		"TLS":                   {with(atHub(), hidden), status.LoginUnseen},
		"another protocol":      {atHub(attemptAt(netip.AddrPortFrom(broker.Addr(), 5432), observe.Connected, 0)), status.LoginUnseen},
		"a probe":               {atHub(probe(observe.Connected)), ""},
		"a ping":                {atHub(attemptAt(netip.AddrPortFrom(broker.Addr(), 0), observe.Connected, 0)), ""},
		"a refused login":       {with(atHub(connected), login(logins.Refused, logins.Unencrypted, mqttPort)), ""},
		"a server that is gone": {atHub(connected, probe(observe.Refused)), ""},
		"a broker that is gone": {with(atHub(probe(observe.Refused)), accepted), ""},
	} {
		var got status.Login
		if client := c.evidence.Reached(); client != nil {
			got = client.Login
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
