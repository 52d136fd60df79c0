package health

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
)

// atHub returns the evidence of a hub whose brokers listen on the port of broker.
func atHub(attempts ...observe.Attempt) Reachability {
	access := Access{Peer: "plant", Role: settings.RoleSite, IsBehindPeer: func(netip.Addr) bool { return false }}
	access.IsBroker = func(port uint16) bool { return port == broker.Port() }
	return Reachability{Now: time.Minute, Attempts: attempts, Access: access}
}

func attemptAt(server netip.AddrPort, r observe.Result, at time.Duration) observe.Attempt {
	return observe.Attempt{Client: device.Addr(), Server: server, Result: r, At: at}
}

func TestSiteFailsOnlyIfNoClientGetsIn(t *testing.T) {
	const failedAt = 10 * time.Second
	refused, wrongPassword := attemptAt(broker, observe.Refused, failedAt), login(logins.Refused, logins.Unencrypted, mqttPort)
	wrongPassword.At = failedAt
	other := func(r logins.Result, heardAt time.Duration, isConnected bool) logins.Client {
		c := login(r, logins.Unencrypted, mqttPort)
		c.Address, c.HeardAt, c.IsConnected = device.Addr().Next(), heardAt, isConnected
		return c
	}
	with := func(e Reachability, clients ...logins.Client) Reachability {
		e.Logins.Clients = clients
		return e
	}
	lockedOut := func(clients ...logins.Client) Reachability {
		e := with(atHub(attemptAt(broker, observe.Connected, failedAt)), clients...)
		e.Lockouts = []Lockout{{Server: broker, Client: device.Addr(), IsInHandshake: true}}
		e.Bypass = &Bypass{Paths: new(status.Paths), Lockouts: e.Lockouts, Found: []Bypassing{{Cause: NotSteered}}}
		return e
	}
	turnedAway := atHub()
	turnedAway.Bypass = &Bypass{Paths: &status.Paths{Direct: 1, DirectWhy: waycount.TurnedAway}, Found: []Bypassing{{Cause: NotSteered}}}
	hidden := login(logins.Unseen, logins.TLS, mqttPort)
	direct, partial := atHub(refused), atHub(refused)
	direct.Bypass, partial.Logins.IsPartial = &Bypass{Paths: &status.Paths{Direct: 1}}, true
	quiet := atHub(refused)
	quiet.Bypass = &Bypass{HasQuiet: true}
	searching := lockedOut()
	searching.Bypass.HasQuiet = true
	for name, c := range map[string]struct {
		evidence Reachability
		want     bool
	}{
		"the broker is down":                 {atHub(refused), true},
		"the only login is refused":          {with(atHub(attemptAt(broker, observe.Connected, failedAt)), wrongPassword), true},
		"a client was in before the crash":   {with(atHub(refused), other(logins.Accepted, failedAt-1, false)), true},
		"a client was heard after it":        {with(atHub(refused), other(logins.Unseen, failedAt, false)), false},
		"a client is still connected":        {with(atHub(refused), other(logins.Accepted, 0, true)), false},
		"another client has a password":      {with(atHub(), wrongPassword, other(logins.Accepted, 0, false)), false},
		"another protocol's client connects": {atHub(refused, attempt(device.Addr().Next(), observe.Connected, failedAt)), false},
		"only a probe has failed":            {atHub(attempt(netip.Addr{}, observe.Refused, 0)), false},
		"only the peer's probe was refused":  {atHub(observe.Attempt{Path: refused.Path, Result: observe.OutOfReach, IsProbe: true}), false},
		"only a scan has failed":             {atHub(attemptAt(netip.AddrPortFrom(broker.Addr(), 22), observe.Refused, 0)), false},
		"the only device's TLS fails":        {lockedOut(), true},
		"it has also failed encrypted":       {lockedOut(hidden), true},
		"another device's TLS works":         {lockedOut(other(logins.Accepted, 0, true)), false},
		"devices connect directly":           {direct, false},
		"they are turned away there too":     {with(turnedAway, wrongPassword), true},
		"they no longer try the tunnel":      {turnedAway, true},
		"another device uses the tunnel":     {with(turnedAway, other(logins.Accepted, 0, true)), false},
		"some clients are not followed":      {partial, false},
		"a quiet device bypasses the tunnel": {quiet, false},
		"a locked-out device has tried that": {searching, true},
	} {
		got := c.evidence.Judge()
		if slices.ContainsFunc(got, func(v status.Verdict) bool { return v.IsFailure }) != c.want || got[0].Answer != status.AnswerNo {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestOnlyTheLowestFailureIsReported(t *testing.T) {
	const port, handshake, hangUp = "no .* could not reach", "no the TLS handshakes", "no .* hung up"
	e := atHub(attemptAt(broker, observe.Refused, 1))
	e.Logins.Clients = []logins.Client{login(logins.Closed, logins.TLS, mqttPort)}
	e.Lockouts = []Lockout{{Server: broker, Client: device.Addr(), IsInHandshake: true}}
	wantVerdicts(t, "the port has closed", e.Judge(), port)
	e.Attempts = append(e.Attempts, attempt(netip.Addr{}, observe.Connected, 2))
	wantVerdicts(t, "it is open again", e.Judge(), port, handshake, hangUp)
	e.Attempts = []observe.Attempt{attempt(netip.Addr{}, observe.Silent, 1)}
	wantVerdicts(t, "a firewall drops the probe", e.Judge(), port, handshake, hangUp)
	e.Attempts, e.Logins.Clients[0].Result = nil, logins.Aborted
	wantVerdicts(t, "the broker ends the handshakes", e.Judge(), "no .* client certificate")
}

func TestLockoutBehindTLSIsReported(t *testing.T) {
	e := judged(login(logins.Unseen, logins.TLS, mqttPort))
	e.Lockouts = []Lockout{{Server: broker, Client: device.Addr()}}
	wantVerdicts(t, "TLS hides the login", e.Judge(), "no the connections of 10.1.0.7 .* TLS hides why")
	e.Logins.Clients = append(e.Logins.Clients, login(logins.Refused, logins.Terminated, mqttPort))
	wantVerdicts(t, "another way shows it", e.Judge(), "no .* refused the login")
}

func TestScanLeavesTheBrokerFirst(t *testing.T) {
	e := atHub()
	for port := range uint16(maxNamed + 1) {
		e.Attempts = append(e.Attempts, attemptAt(netip.AddrPortFrom(broker.Addr(), 20+port), observe.Refused, 0))
	}
	e.Attempts = append(e.Attempts, attemptAt(broker, observe.Refused, 1))
	wantVerdicts(t, "a scan", e.Judge(), "no .*:1883 ", "no .*:20 ", "no .*:21 ", "no .*:22 ", "no .*2 more failures")
}

func TestBrokerThatWorksElsewhere(t *testing.T) {
	const plain = `no [^;]* refused \| start the server`
	moved := netip.AddrPortFrom(broker.Addr().Next(), broker.Port())
	e := atHub(attemptAt(broker, observe.Refused, 0))
	e.Bypass = &Bypass{Site: "pump", Paths: &status.Paths{Direct: 2}}
	wantVerdicts(t, "another server is adopted", e.Judge(), plain)
	wantVerdicts(t, "direct devices for another cause", e.JudgeBypass(e.Judge()), "no 2 devices on the direct path")
	e.Access.Adopted = []netip.AddrPort{broker}
	wantVerdicts(t, "a ban", e.Judge(), `no .*has 2 devices on the direct path \| check that the broker is running; if .*bans or limits the hub's address`)
	wantVerdicts(t, "direct devices because of a ban", e.JudgeBypass(e.Judge()), "unknown 2 devices on the direct path")
	e.Attempts, e.Logins.Clients = nil, []logins.Client{login(logins.Closed, logins.Unencrypted, mqttPort)}
	wantVerdicts(t, "a ban after the handshake", e.Judge(), `no .* hung up .* \| .*bans or limits`)
	wantVerdicts(t, "direct devices because of that ban", e.JudgeBypass(e.Judge()), "unknown 2 devices on the direct path")
	e.Logins.Clients = nil
	e.Attempts = []observe.Attempt{attemptAt(broker, observe.Refused, 1), attempt(device.Addr().Next(), observe.Connected, 2)}
	wantVerdicts(t, "a limit that admits others", e.Judge(), `no .*accepted another connection since; the site has 2 devices on the direct path \| .*bans or limits`)

	e = atHub(attemptAt(broker, observe.Refused, 1), attemptAt(moved, observe.OutOfReach, 2))
	wantVerdicts(t, "a move", e.Judge(), `no .*seems to have moved \| .*'reach-=10.2.0.10:1883' 'reach\+=10.2.0.11:1883'`, "no .*outside")
	e.Attempts[1].At = 0
	wantVerdicts(t, "the clients have come back", e.Judge(), plain, "no .*outside")

	e = atHub(attempt(netip.Addr{}, observe.Refused, 0))
	e.Access.Adopted, e.Bypass = []netip.AddrPort{broker}, &Bypass{Found: []Bypassing{{Server: moved}}}
	wantVerdicts(t, "an adopted broker's move", e.Judge(), `no .*seems to have moved \| .*'adopt\+=10.2.0.11:1883'`)
}

func TestHubNamesTheClientThatMovesItsNeighbours(t *testing.T) {
	why := waycount.Reason(waycount.ClosesAfterLogin, []netip.Addr{device.Addr()})
	e := &Bypass{Site: "pump", Paths: &status.Paths{Direct: 1, DirectWhy: why}}
	wantVerdicts(t, "a health check", e.Judge(), `no .*accepted its login \(at 10.1.0.7\) \| .*DISCONNECT`)
}
