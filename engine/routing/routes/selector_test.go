package routes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/tunnel"
)

// A step is what the selector sees at one moment, and what it must decide.
type step struct {
	at    time.Duration
	links string // links has the state of each hub.

	selected int
	modes    string // modes has the mode of each hub.
	recheck  bool
	deadline time.Duration
}

var (
	linkStates = map[string]linkState{"down": linkDown, "refused": linkRefused, "answered": linkAnswered, "connected": linkConnected, "up": linkUp}
	modeNames  = map[tunnel.Mode]string{tunnel.ModeActive: "active", tunnel.ModePaused: "paused", tunnel.ModeStandby: "standby"}
)

func TestSelectorScripts(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		name  string
		rtt   time.Duration
		steps []step
	}{
		{name: "first choice", steps: []step{
			{at: 0, links: "down down down", selected: 0, modes: "active standby standby", deadline: 1000 * ms},
			{at: 50 * ms, links: "answered down down", selected: 0, modes: "active standby standby"},
			{at: 9000 * ms, links: "up down down", selected: 0, modes: "active standby standby"},
		}},
		{name: "head start", steps: []step{
			{at: 999 * ms, links: "down down down", selected: 0, modes: "active standby standby", deadline: 1000 * ms},
			{at: 1000 * ms, links: "down down down", selected: 0, modes: "active active standby", deadline: 2000 * ms},
			{at: 2000 * ms, links: "down down down", selected: 0, modes: "active active active"},
		}},
		{name: "slow link", rtt: 10 * time.Second, steps: []step{
			{at: 0, links: "up down down", selected: 0, modes: "active standby standby"},
			{at: 1000 * ms, links: "down down down", selected: 0, modes: "active active standby", deadline: 22000 * ms},
			{at: 2000 * ms, links: "down connected down", selected: 0, modes: "paused active standby", recheck: true, deadline: 87000 * ms},
		}},
		{name: "move and stay", steps: []step{
			{at: 0, links: "up down down", selected: 0, modes: "active standby standby"},
			{at: 10 * ms, links: "down down down", selected: 0, modes: "active active standby", deadline: 1010 * ms},
			{at: 20 * ms, links: "down answered down", selected: 0, modes: "paused active standby", recheck: true},
			{at: 30 * ms, links: "down up down", selected: 1, modes: "standby active standby"},
			{at: 40 * ms, links: "up up down", selected: 1, modes: "standby active standby"},
			{at: 50 * ms, links: "down down down", selected: 1, modes: "active active standby", deadline: 1050 * ms},
		}},
		{name: "own outage", steps: []step{
			{at: 0, links: "up down", selected: 0, modes: "active standby"},
			{at: 10 * ms, links: "down down", selected: 0, modes: "active active"},
			{at: 20 * ms, links: "down answered", selected: 0, modes: "paused active", recheck: true},
			{at: 30 * ms, links: "up up", selected: 0, modes: "active standby"},
		}},
		{name: "both return", steps: []step{
			{at: 0, links: "down down", selected: 0, modes: "active standby", deadline: 1000 * ms},
			{at: 1000 * ms, links: "down down", selected: 0, modes: "active active"},
			{at: 1010 * ms, links: "down up", selected: 1, modes: "standby active"},
			{at: 1020 * ms, links: "down down", selected: 1, modes: "active active"},
			{at: 1030 * ms, links: "up up", selected: 1, modes: "standby active"},
		}},
		{name: "all refuse", steps: []step{
			{at: 0, links: "refused down down", selected: 0, modes: "active active standby", deadline: 1000 * ms},
			{at: 10 * ms, links: "refused refused down", selected: 0, modes: "active active active"},
			{at: 20 * ms, links: "refused refused refused", selected: 0, modes: "active active active"},
			{at: 30 * ms, links: "refused refused up", selected: 2, modes: "standby standby active"},
		}},
		{name: "broken lanes", steps: []step{
			{at: 0, links: "up down", selected: 0, modes: "active standby"},
			{at: 10 * ms, links: "connected down", selected: 0, modes: "active standby", deadline: 5010 * ms},
			{at: 5009 * ms, links: "connected down", selected: 0, modes: "active standby", deadline: 5010 * ms},
			{at: 5010 * ms, links: "connected down", selected: 0, modes: "active active"},
			{at: 5020 * ms, links: "connected up", selected: 1, modes: "standby active"},
		}},
	} {
		start := time.Unix(0, 0)
		s := newSelector(start, len(strings.Fields(test.steps[0].links)), 0)
		for _, want := range test.steps {
			var links []hubLink
			for state := range strings.FieldsSeq(want.links) {
				links = append(links, hubLink{linkStates[state], test.rtt})
			}
			decision := s.Step(start.Add(want.at), links)
			var modes []string
			for _, mode := range decision.Modes {
				modes = append(modes, modeNames[mode])
			}
			got := step{at: want.at, links: want.links, selected: decision.Selected, modes: strings.Join(modes, " "), recheck: decision.Recheck}
			if !decision.Deadline.IsZero() {
				got.deadline = decision.Deadline.Sub(start)
			}
			if got != want {
				t.Errorf("%s:\n got %+v\nwant %+v", test.name, got, want)
			}
		}
	}
}

// If all orders are equally common, sites spread evenly over any hubs that remain.
func TestRankSpreadsSites(t *testing.T) {
	orders := map[string]int{}
	for i := range 6000 {
		site, hubs := tunnel.Fingerprint{byte(i), byte(i >> 8)}, []string{"hub-1", "hub-2", "hub-3"}
		slices.SortFunc(hubs, func(a, b string) int { return cmp.Compare(rank(site, a), rank(site, b)) })
		orders[fmt.Sprint(hubs)]++
	}
	for order, n := range orders {
		if n < 900 || n > 1100 {
			t.Errorf("%d sites have the order %s, want about 1000", n, order)
		}
	}
}
