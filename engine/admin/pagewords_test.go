package admin

import (
	"net/url"
	"reflect"
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

// rootless completes commands as for a gateway that an ordinary user runs.
func rootless(c status.Command) string {
	return advice.Shell{Config: "/home/a b/hub.toml", Sudo: advice.SudoNeedless}.Line(advice.Command(c))
}

func TestEveryCommandOnThePageSelectsItsGateway(t *testing.T) {
	const written, pasted = "sudo sheaf set x", "sheaf set x -c '/home/a b/hub.toml'"
	const flag = " -c '/home/a b/hub.toml'"
	commands := &[]status.Command{{Line: written}}
	site := status.Peer{
		Name: "plant-7", Up: true,
		Verdicts: []status.Verdict{
			{Answer: status.AnswerNo, Text: "see " + written, Fix: "run " + written, Commands: commands},
			{Answer: status.AnswerNo, Text: "it fails", Fix: "run", Command: written},
			{Answer: status.AnswerYes, Text: "it works"},
		},
		Ways: []status.WayCount{
			{Way: status.WayAtSite, Devices: 28},
			{Way: status.WayDirect, Devices: 2, Why: "of a fault", Cure: "run " + written, Commands: commands},
		},
		Advice: []status.Advice{{
			Setting: "split", Text: "Turn it on.", Commands: &[]status.Command{{Line: written}, {On: "the site", Line: written}},
		}},
		ConditionalAdvice: []status.Advice{{Setting: "confirm_window", Text: "Wait.", Commands: commands}},
	}
	stopped := status.Peer{Name: "stopped", Error: "quic: no answer\ntls: no answer"}
	faulty := status.Gateway{
		Faults: []string{"run " + written}, PeerFaults: []string{"a.toml: run " + written, "b.toml"}, Commands: commands,
	}
	fleet := status.Gateway{Peers: []status.Peer{site, stopped}}

	for name, c := range map[string]struct {
		status status.Gateway
		want   words
	}{
		"no peers": {faulty, words{
			NoPeers: `The gateway has no peers. Add one with "sheaf invite NAME` + flag + `" or "sheaf peer add NAME` + flag + `".`,
			Faults:  []string{"Not applied: a.toml: run " + pasted, `"sheaf status` + flag + `" lists more.`, "run " + pasted},
		}},
		"the fleet": {fleet, words{Warnings: []string{"plant-7: see " + pasted}}},
		"stopped":   {fleet, words{Reason: "quic: no answer; tls: no answer"}},
		"plant-7": {fleet, words{
			Warnings: []string{"Warning: see " + pasted, "Fix: run " + pasted, "Warning: it fails", "Fix: run: " + pasted},
			Ways: []wayWords{
				{28, "decrypted at the site"}, {2, "on the direct path, because of a fault; to save more: run " + pasted},
			},
			Advice: []adviceWords{
				{"split", "Turn it on.", []string{pasted, "sheaf set x    # on the site"}}, {"confirm_window", "Wait.", []string{pasted}},
			},
		}},
	} {
		cache := viewCache{source: &fixedReporter{status: c.status}, line: rootless}
		v, err := cache.view(url.Values{"fleet": {"true"}, "limit": {"25"}, "peer": {name}})
		if err != nil || !reflect.DeepEqual(v.Words, c.want) {
			t.Errorf("%s: the error is %v, and the words are\n%+v\nwant\n%+v", name, err, v.Words, c.want)
		}
	}
}

func TestPageExplainsKeepalives(t *testing.T) {
	const cure = "To save more: if no program reads the payload, send an empty or constant one."
	const why = "mainly because the pings have a payload that a program may read."
	crossing := status.SplitCounters{PingsAssumed: 1200, CrossedPayload: 28, CrossedTLS: 2}
	for _, c := range []struct {
		counters status.SplitCounters
		recent   map[string]uint64
		want     *keepaliveWords
	}{
		{status.SplitCounters{}, nil, nil},
		{status.SplitCounters{PingsAnswered: 3}, nil, &keepaliveWords{"3", "stayed local", "0 crossed."}},
		{crossing, nil, &keepaliveWords{"at least 1,200", "stayed local", "about 30 crossed, " + why}},
		{crossing, map[string]uint64{"crossed_payload": 5},
			&keepaliveWords{"at least 1,200", "stayed local", "about 30 crossed, lately " + why + "\n" + cure}},
	} {
		var w words
		split := status.Split{SplitCounters: c.counters, Keepalives: c.counters.Summarise(c.recent)}
		w.addPeer(&status.Peer{Up: true, Split: &split}, nil)
		if !reflect.DeepEqual(w.Keepalives, c.want) {
			t.Errorf("%+v: got %+v, want %+v", split.Keepalives, w.Keepalives, c.want)
		}
	}
}
