package health

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
)

var device, broker = netip.MustParseAddrPort("10.1.0.7:40000"), netip.MustParseAddrPort("10.2.0.10:1883")

func attempt(client netip.Addr, r observe.Result, at time.Duration) observe.Attempt {
	return observe.Attempt{Client: client, Server: broker, Result: r, At: at}
}

func TestVerdicts(t *testing.T) {
	tried := func(all ...observe.Attempt) Reachability { return Reachability{Attempts: all} }
	used := func(plain, link, keepalives uint64, length time.Duration) Savings {
		return Savings{Plain: plain, Link: link, Keepalives: keepalives, Length: length, Busiest: broker}
	}
	client, probe := device.Addr(), netip.Addr{}
	idle, busy := &status.Split{Active: true}, &status.Split{Active: true, Connections: 1, Opened: 1, Overflowed: 1, Resent: 1}
	missed := conntrack.Missed{Count: 2, Client: device, Server: broker}
	for name, c := range map[string]struct {
		evidence interface{ Judge() []status.Verdict }
		want     string
	}{
		"no client":     {tried(), "unknown not enough traffic"},
		"waiting":       {tried(attempt(client, observe.Pending, 0)), "unknown"},
		"connected":     {tried(attempt(client, observe.Connected, 0)), "unknown only the TCP connection to 10.2.0.10:1883"},
		"only a probe":  {Reachability{Attempts: []observe.Attempt{attempt(probe, observe.Connected, 0)}, Bypass: &Bypass{Found: []Bypassing{{}}}}, "unknown only a probe"},
		"some clients":  {Reachability{Attempts: []observe.Attempt{attempt(client, observe.Connected, 0)}, Bypass: &Bypass{Found: []Bypassing{{}}}}, "unknown only the TCP"},
		"probe fails":   {tried(attempt(client, observe.Connected, 0), attempt(probe, observe.Silent, 1)), "no this gateway .* no answer$"},
		"probe ignored": {tried(attempt(client, observe.Connected, 0), attempt(probe, observe.Inconclusive, 1)), "unknown .* probe"},
		"all refused":   {tried(attempt(client, observe.Refused, 0), attempt(client.Next(), observe.Refused, 0)), "no 10.1.0.7, 10.1.0.8 .* refused$"},
		"hung up":       {tried(attempt(client, observe.HungUp, 0), attempt(probe, observe.Connected, 1)), "no 10.1.0.7 .* without a reply$"},
		"one refused":   {tried(attempt(client, observe.Refused, 0), attempt(probe, observe.Connected, 1)), "no 10.1.0.7 .* although"},
		"wrong subnet":  {tried(attempt(client, observe.NotAllowed, 0)), "no 10.1.0.7 .* subnets"},
		"overload":      {Reachability{Dropped: 20, DroppedFrom: client}, "no .* 20 packets.* 10.1.0.7"},

		"packet mode":      {Mode{}, "yes"},
		"turned off":       {Mode{Split: &status.Split{Off: true}}, "yes"},
		"offered":          {Mode{Split: new(status.Split), Health: split.Health{Undecided: true}}, "unknown"},
		"declined":         {Mode{Split: &status.Split{Why: "no table"}}, "no .* no table"},
		"unused":           {Mode{Split: idle}, "unknown not enough traffic"},
		"past trouble":     {Mode{Split: busy}, "yes"},
		"from before":      {Mode{Split: &status.Split{Active: true, PacketMode: 3}}, "no .* 3 connections from before"},
		"no rule":          {Mode{Split: idle, Here: missed, Health: split.Health{IsTurningAway: true}}, "no 2 connections .* 10.1.0.7 .* port 4749 does not answer"},
		"no memory":        {Mode{Split: busy, Here: missed}, "no .* memory"},
		"peer splits none": {Mode{Split: idle, There: missed}, "no 2 connections"},
		"no memory at hub": {Mode{Split: busy, There: missed}, "no 2 connections .* memory"},
		"peer splits some": {Mode{Split: &status.Split{Active: true, Connections: 1}, There: missed}, "unknown 2 connections"},
		"impatience":       {Mode{Split: busy, Health: split.Health{Impatience: split.Impatience{Resent: 1}}}, "no .* confirm_window"},

		"first message":  {used(908, 1800, 0, time.Hour), "unknown not enough traffic"},
		"idle":           {used(500, 50_000, 49_000, time.Hour), "unknown not enough traffic"},
		"nearly enough":  {used(minBytes-1, 1000, 0, time.Hour), "unknown not enough traffic"},
		"cheaper":        {used(minBytes, 1000, 0, time.Second), "yes .* 10%"},
		"incompressible": {used(1e6, 1.05e6, 0, time.Hour), "unknown too close"},
		"little extra":   {used(5000, 4999+minBytes, 0, time.Hour), "unknown"},
		"too early":      {used(5000, 5000+minBytes, 0, minPeriod-1), "unknown"},
		"more expensive": {used(5000, 5000+minBytes, 0, minPeriod), "no .* 15 kB instead of 5 kB .* 10.2.0.10:1883"},
	} {
		got := c.evidence.Judge()
		v := got[0]
		if len(got) != 1 || !regexp.MustCompile("^"+c.want).MatchString(fmt.Sprint(v.Answer, " ", v.Text)) || (v.Fix != "") != (v.Answer == status.AnswerNo) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

func TestFailuresAreBounded(t *testing.T) {
	var e Reachability
	for port := range uint16(2 * maxNamed) {
		a := attempt(device.Addr(), observe.Refused, 0)
		a.Server = netip.AddrPortFrom(broker.Addr(), port)
		e.Attempts = append(e.Attempts, a)
		if got := e.Judge(); len(got) != min(len(e.Attempts), maxNamed+1) {
			t.Errorf("%d failures: %+v", len(e.Attempts), got)
		}
	}
}
