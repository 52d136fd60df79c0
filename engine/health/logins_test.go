package health

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/observe/reply"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

// login returns a client at 10.1.0.7 whose login had the result at the time 0.
func login(r logins.Result, transport logins.Transport, port uint16) logins.Client {
	session := logins.Session{Server: netip.AddrPortFrom(broker.Addr(), port)}
	return logins.Client{Session: session, Address: device.Addr(), Result: r, Transport: transport}
}

func judged(clients ...logins.Client) Reachability {
	return Reachability{Now: time.Minute, Logins: logins.Report{Clients: clients}}
}

func TestLoginsAndTLS(t *testing.T) {
	const plain, tls, other = logins.Unencrypted, logins.TLS, 31883
	const noHint, lacksTLS, expectsTLS = `no .* without a reply \| check`, `no .* probably does not \| turn TLS off`, `no .* probably expects TLS.* \| turn TLS on`
	type clients = []logins.Client
	for name, c := range map[string]struct {
		clients clients
		want    string
	}{
		"plain on its port":        {clients{login(logins.Closed, plain, mqttPort)}, noHint},
		"TLS on its port":          {clients{login(logins.Closed, tls, mqttsPort)}, noHint},
		"plain on another port":    {clients{login(logins.Closed, plain, other)}, noHint},
		"TLS on another port":      {clients{login(logins.Closed, tls, other)}, `no .* the client uses TLS \| check`},
		"TLS on the plain port":    {clients{login(logins.Closed, tls, mqttPort)}, `no .* unusual on that port \| check`},
		"plain on the TLS port":    {clients{login(logins.Unanswered, plain, mqttsPort)}, `no .* usually expects TLS on that port \| check`},
		"terminated at the site":   {clients{login(logins.Closed, logins.Terminated, mqttsPort)}, noHint},
		"others are plain":         {clients{login(logins.Closed, tls, other), login(logins.Accepted, plain, other)}, lacksTLS},
		"others use TLS":           {clients{login(logins.Closed, plain, other), login(logins.Unseen, tls, other)}, expectsTLS},
		"others overrule the port": {clients{login(logins.Closed, tls, mqttPort), login(logins.Accepted, tls, mqttPort)}, noHint},
		"others are elsewhere":     {clients{login(logins.Closed, plain, other), login(logins.Unseen, tls, mqttsPort)}, noHint},
		"the port takes both": {
			clients{login(logins.Closed, plain, other), login(logins.Unseen, tls, other), login(logins.Accepted, plain, other)}, noHint,
		},
		"only TLS":      {clients{login(logins.Unseen, tls, mqttsPort)}, "unknown only the TCP connection to 10.2.0.10:8883 was seen: TLS hides"},
		"no answer yet": {clients{login(logins.Pending, plain, mqttPort)}, "unknown only the TCP connection .* not answered yet"},
		"some TLS": {
			clients{login(logins.Accepted, plain, mqttPort), login(logins.Unseen, tls, mqttsPort)},
			`yes 10.2.0.10:1883 let 1 client in \(0 connected now\); only the TCP connection to 10.2.0.10:8883`,
		},
	} {
		wantVerdicts(t, name, judged(c.clients...).Judge(), c.want)
	}
}

func TestProblemsOfAcceptedClients(t *testing.T) {
	for want, change := range map[string]func(*logins.Client){
		`yes .* \(1 connected now\) and acknowledged 1 message `:       func(c *logins.Client) { c.IsConnected, c.Acknowledged = true, 1 },
		`no .* 20 s ago, and has left 1 message unacknowledged since `: func(c *logins.Client) { c.Unacknowledged, c.OldestAt = 1, 40*time.Second },
		`no .* refused a message of 10.1.0.7 59 s ago: quota`:          func(c *logins.Client) { c.Denial = logins.Denial{Reason: reply.MQTTReason(0x97), At: time.Second} },
		`no .* refused a subscription .* not authorized .* \| permit`:  func(c *logins.Client) { c.Denial = logins.Denial{Reason: reply.MQTTReason(0x87), IsSubscription: true} },
		`no .* 59 s ago, and has done so 3 times: it keeps closing`:    func(c *logins.Client) { c.Drops = logins.Drops{Count: 3, IsPattern: true, At: time.Second} },
		`no .* last for a connection from 10.1.0.7: .* taking over`:    func(c *logins.Client) { c.Drops = logins.Drops{IsPattern: true, Rival: c.Address} },
		`no .*: a client at plant-8 has the same identifier`:           func(c *logins.Client) { c.Drops = logins.Drops{IsPattern: true, RivalPeer: "plant-8"} },
		`no .* ago: packet too large`: func(c *logins.Client) {
			c.Drops = logins.Drops{IsLatest: true, Reason: reply.MQTTReason(0x95), RivalPeer: "plant-8"}
		},
		`no .* instead of acknowledging`: func(c *logins.Client) { c.Drops = logins.Drops{IsLatest: true, Unacknowledged: 1} },
	} {
		c := login(logins.Accepted, logins.Unencrypted, mqttPort)
		change(&c)
		wantVerdicts(t, want, judged(c).Judge(), want)
	}
}

func TestLoginsReplaceHandshakes(t *testing.T) {
	e := judged(login(logins.Closed, logins.Unencrypted, mqttPort))
	e.Access = atHub().Access
	e.Attempts = []observe.Attempt{attempt(device.Addr(), observe.HungUp, 0), attempt(device.Addr().Next(), observe.HungUp, 0)}
	wantVerdicts(t, "a failure is named once", e.Judge(), "no 10.1.0.8 could not reach", "no .* hung up on 10.1.0.7 ")

	e = judged(login(logins.Accepted, logins.Unencrypted, mqttPort))
	e.Attempts = []observe.Attempt{attempt(device.Addr(), observe.Connected, 0)}
	wantVerdicts(t, "the login was seen", e.Judge(), `yes [^;]*$`)
	e.Logins.IsPartial = true
	wantVerdicts(t, "not all were", e.Judge(), "yes .*; there are too many")
}

func TestLoginProblemsAreGroupedAndBounded(t *testing.T) {
	var clients []logins.Client
	for i := range maxNamed + 1 {
		c := login(logins.Refused, logins.Unencrypted, mqttPort)
		c.ID, c.Reason, c.At = fmt.Sprint(i), reply.MQTTReason(5), time.Duration(i%3)*time.Second
		clients = append(clients, c)
	}
	wantVerdicts(t, "one cause", judged(clients...).Judge(), `no .* \("0"\), .* \("3"\) and others 58 s ago: not authorized`)
	for i := range clients {
		clients[i].Reason = reply.MQTTReason(uint8(1 + i))
	}
	wantVerdicts(t, "all causes", judged(clients[:maxNamed]...).Judge(), "no .* version", "no .* identifier", "no .* unavailable", "no .* password")
	wantVerdicts(t, "too many", judged(clients...).Judge(), "no", "no", "no", "no", "no .* 1 more problem ")
}

func TestClientsOfTheStatus(t *testing.T) {
	clients := make([]logins.Client, maxListed+1)
	for i := range clients {
		clients[i] = login(logins.Accepted, logins.Unencrypted, mqttPort)
		clients[i].ID, clients[i].HeardAt = fmt.Sprint(i), time.Duration(i)
	}
	clients[0].Result, clients[0].At = logins.LacksTLS, time.Second
	got := judged(clients...).Clients()
	first, second := got[0], got[1]
	if len(got) != maxListed || first.Login != status.LoginRefused || first.Age != 59*time.Second || first.Fix == "" || second.ID != "64" || second.Problem != "" {
		t.Errorf("%d clients, beginning with %+v", len(got), got[:2])
	}
}

func TestProblemAndFixHaveTheirCommands(t *testing.T) {
	c := login(logins.Refused, logins.Unencrypted, mqttPort)
	c.NoCertificate = advice.Errorf(`it is unknown; see "%s"`, advice.Here("sheaf identity list plant"))
	client, v := judged(c).Clients()[0], judged(c).Judge()[0]
	for _, text := range []advice.Text{
		advice.FromStatus(client.Problem, client.Commands), advice.FromStatus(client.Fix, client.Commands),
		advice.FromStatus(v.Text, v.Commands), advice.FromStatus(v.Fix, v.Commands),
	} {
		if got := (advice.Shell{Config: "f"}).Text(text); !strings.Contains(got, " -c f") {
			t.Errorf("got %q, want its command with -c f", got)
		}
	}
}

func TestEveryReasonCodeIsExplained(t *testing.T) {
	for code := range 256 {
		if reason, fix := explainCode(uint8(code), "permit it"); !strings.Contains(reason, fmt.Sprint("reason code ", code)) || fix.IsEmpty() {
			t.Errorf("%d: %q, fix %q", code, reason, fix)
		}
	}
}
