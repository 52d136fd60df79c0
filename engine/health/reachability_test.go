package health

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A failure is blamed on one client's path only if the same server has accepted a later connection.
func TestOnlyTheSameServerExcusesAFailure(t *testing.T) {
	const failedAt = time.Minute
	for name, c := range map[string]struct {
		server  netip.AddrPort
		result  observe.Result
		at      time.Duration
		excuses bool
	}{
		"later":           {broker, observe.Connected, failedAt + 1, true},
		"at that time":    {broker, observe.Connected, failedAt, false},
		"earlier":         {broker, observe.Connected, failedAt - 1, false},
		"still pending":   {broker, observe.Pending, failedAt + 1, false},
		"another port":    {netip.AddrPortFrom(broker.Addr(), 22), observe.Connected, failedAt + 1, false},
		"another address": {netip.AddrPortFrom(broker.Addr().Next(), broker.Port()), observe.Connected, failedAt + 1, false},
		"a ping":          {netip.AddrPortFrom(broker.Addr(), 0), observe.Connected, failedAt + 1, false},
	} {
		other := attempt(device.Addr().Next(), c.result, c.at)
		other.Server = c.server
		got := Reachability{Attempts: []observe.Attempt{attempt(device.Addr(), observe.Refused, failedAt), other}}.Judge()
		if len(got) != 1 || got[0].Answer != status.AnswerNo || strings.Contains(got[0].Text, "although") != c.excuses {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestAdoptedServerWithoutClientsMayUseUDP(t *testing.T) {
	access := Access{IsBroker: func(uint16) bool { return true }, Adopted: []netip.AddrPort{broker}}
	for client, want := range map[netip.Addr]bool{{}: true, device.Addr(): false} {
		got := Reachability{Access: access, Attempts: []observe.Attempt{attempt(client, observe.Refused, 0)}}.Judge()
		if strings.Contains(got[0].Fix, "only TCP can be adopted") != want {
			t.Errorf("client %v: got the fix %q, want UDP named: %t", client, got[0].Fix, want)
		}
	}
}

// wantVerdicts matches each verdict, as "ANSWER TEXT | FIX | COMMAND", against a pattern.
func wantVerdicts(t *testing.T, name string, got []status.Verdict, patterns ...string) {
	t.Helper()
	matches := func(v status.Verdict, pattern string) bool {
		return regexp.MustCompile("^" + pattern).MatchString(fmt.Sprint(v.Answer, " ", v.Text, " | ", v.Fix, " | ", v.Command))
	}
	if !slices.EqualFunc(got, patterns, matches) {
		t.Errorf("%s: got %+v, want %q", name, got, patterns)
	}
}

func TestFixDependsOnTheEndThatSeesTheFailure(t *testing.T) {
	const askPeer = `; "sheaf doctor" on the peer shows whether .* \| $`
	client, probe := device.Addr(), netip.Addr{}
	for name, c := range map[string]struct {
		client    netip.Addr
		result    observe.Result
		direction tunnel.Direction
		want      string
	}{
		"refused here":      {client, observe.Refused, tunnel.Received, `refused \| start the server, .* port \| $`},
		"refused there":     {client, observe.Refused, tunnel.Sent, `refused \| start the server, .* port` + askPeer},
		"unreachable":       {client, observe.Unreachable, tunnel.Received, `unreachable \| check that the server's host is up`},
		"silent":            {client, observe.Silent, tunnel.Received, `no answer \| .* route back to the client \| $`},
		"silent to a probe": {probe, observe.Silent, tunnel.Sent, `no answer \| .* let one connect \| $`},
		"refuses a probe":   {probe, observe.Refused, tunnel.Sent, `refused \| start the server, .* port \| $`},
	} {
		a := attempt(c.client, c.result, 0)
		a.Direction = c.direction
		wantVerdicts(t, name, Reachability{Attempts: []observe.Attempt{a}}.Judge(), "no .*"+c.want)
	}
}

func TestVerdictsDescribeTheLatestEvidence(t *testing.T) {
	const now = 10 * time.Minute
	ago := func(client byte, r observe.Result, seconds time.Duration) observe.Attempt {
		return attempt(netip.AddrFrom4([4]byte{10, 1, 0, client}), r, now-seconds*time.Second)
	}
	refused := func(clients byte) (all []observe.Attempt) {
		for i := range clients {
			all = append(all, ago(i+1, observe.Refused, 0))
		}
		return all
	}
	ping := func(r observe.Result) observe.Attempt {
		a := ago(1, r, 0)
		a.Server = netip.AddrPortFrom(broker.Addr(), 0)
		return a
	}
	type attempts = []observe.Attempt
	for name, c := range map[string]struct {
		attempts attempts
		want     []string
	}{
		"only handshakes":    {attempts{ago(1, observe.Connected, 300), ago(2, observe.Connected, 119)}, []string{"unknown only the TCP connection to 10.2.0.10:1883 was seen"}},
		"the latest failure": {attempts{ago(1, observe.Refused, 300), ago(2, observe.Refused, 120), ago(3, observe.Refused, 200)}, []string{"no .* 2 min ago"}},
		"a client and probe": {attempts{attempt(netip.Addr{}, observe.Refused, now), ago(1, observe.Refused, 30)}, []string{"no 10.1.0.1 .* 30 s ago"}},
		"two causes":         {attempts{ago(1, observe.Refused, 0), ago(2, observe.Silent, 0)}, []string{"no 10.1.0.1 .* refused", "no 10.1.0.2 .* no answer"}},
		"others connect":     {attempts{ago(1, observe.Refused, 9), ago(2, observe.Connected, 0)}, []string{`no .* since \| let the client try again`}},
		"all clients named":  {refused(maxNamed), []string{"no 10.1.0.1, .*, 10.1.0.4 could"}},
		"too many to name":   {refused(maxNamed + 1), []string{"no 10.1.0.1, .*, 10.1.0.4 and others could"}},
		"only a probe":       {attempts{ago(1, observe.Inconclusive, 0)}, []string{"unknown .* probe"}},
		"only a ping":        {attempts{ping(observe.Connected)}, []string{"unknown not enough traffic"}},
		"a rejected ping":    {attempts{ping(observe.OutOfReach)}, []string{"no .* reach 10.2.0.10 0 s ago"}},
	} {
		wantVerdicts(t, name, Reachability{Now: now, Attempts: c.attempts, Access: Access{IsBroker: func(uint16) bool { return false }}}.Judge(), c.want...)
	}
}
