package steer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const sec = time.Second

// runSelector plays events at their seconds until the end, and returns what the selector has done. It steps only
// at an event or a deadline. The hub answers a ping at once, unless it is mute.
func runSelector(events map[int]string, end int) string {
	var s selector
	var o observation
	var log []string
	mute, due := false, slices.Sorted(maps.Keys(events))
	for now := sec; now <= time.Duration(end)*sec; {
		if len(due) > 0 && time.Duration(due[0])*sec == now {
			for event := range strings.FieldsSeq(events[due[0]]) {
				switch event {
				case "up":
					o.down, o.shutdown, mute = false, false, false
				case "down", "stop":
					o.down, o.shutdown = true, event == "stop"
				case "mute":
					mute = true
				case "slow":
					o.rtt = sec
				case "hear":
					o.heard = now
				case "try":
					o.tried = now
				case "fail":
					o.tried, o.failed, o.heard = now, now, now
				case "serve":
					o.tried, o.served, o.heard = now, now, now
				}
			}
			due = due[1:]
		}
		before := s.tunnel
		d := s.step(now, o)
		if s.tunnel != before {
			log = append(log, fmt.Sprint(now.Seconds(), map[bool]string{true: ":tunnel", false: ":direct"}[s.tunnel]))
		}
		switch {
		case d.ping && !mute:
			o.heard = now
			continue
		case d.ping:
			log = append(log, fmt.Sprint(now.Seconds(), ":lost-ping"))
		}
		now = d.deadline
		if len(due) > 0 {
			now = min(now, time.Duration(due[0])*sec)
		}
	}
	return strings.Join(log, " ")
}

func TestSelector(t *testing.T) {
	type events = map[int]string
	for name, test := range map[string]struct {
		events events
		want   string
	}{
		"waits for the first connection":   {events{1: "down", 50: "up"}, "50:tunnel"},
		"outlasts a short outage":          {events{10: "down", 19: "up"}, "1:tunnel"},
		"leaves a long outage":             {events{10: "down", 21: "up"}, "1:tunnel 20:direct 51:tunnel"},
		"allows for a slow link":           {events{10: "slow down", 30: "up"}, "1:tunnel 24:direct 60:tunnel"},
		"leaves at once after a stop":      {events{10: "stop", 11: "up"}, "1:tunnel 10:direct 41:tunnel"},
		"hurries for a device":             {events{9: "mute", 10: "try", 13: "down"}, "1:tunnel 11:lost-ping 15:direct"},
		"hurries after an unrelated frame": {events{10: "try hear", 13: "down"}, "1:tunnel 15:direct"},
		"forgets an old attempt":           {events{10: "try hear", 30: "down"}, "1:tunnel 40:direct"},
		"hurries for a later device":       {events{10: "down", 15: "try"}, "1:tunnel 15:direct"},
		"does not ping a hub that talks":   {events{9: "mute", 10: "serve"}, "1:tunnel"},
		"returns only after an answer":     {events{10: "stop", 11: "up", 12: "mute", 55: "up"}, "1:tunnel 10:direct 41:lost-ping 51:lost-ping 61:tunnel"},
		"restarts the hold-down":           {events{10: "stop", 11: "up", 40: "down", 41: "up"}, "1:tunnel 10:direct 71:tunnel"},
		"doubles the hold-down": {
			events{10: "down", 30: "up", 70: "down", 90: "up", 160: "down", 180: "up"},
			"1:tunnel 20:direct 60:tunnel 80:direct 150:tunnel 170:direct 300:tunnel",
		},
		"does not count announced stops":  {events{10: "stop", 11: "up", 50: "stop", 51: "up"}, "1:tunnel 10:direct 41:tunnel 50:direct 81:tunnel"},
		"forgives a stable link":          {events{10: "down", 30: "up", 630: "down", 650: "up"}, "1:tunnel 20:direct 60:tunnel 640:direct 680:tunnel"},
		"does not forgive earlier":        {events{10: "down", 30: "up", 629: "down", 650: "up"}, "1:tunnel 20:direct 60:tunnel 639:direct 710:tunnel"},
		"ignores a single failure":        {events{10: "fail"}, "1:tunnel"},
		"leaves a server out of reach":    {events{10: "fail", 11: "fail", 12: "fail"}, "1:tunnel 14:direct 44:tunnel"},
		"lets the last attempt succeed":   {events{10: "fail", 60: "try", 61: "serve"}, "1:tunnel"},
		"outlasts a server's restart":     {events{5: "serve", 10: "fail", 39: "fail", 45: "serve"}, "1:tunnel"},
		"leaves a server that stays away": {events{5: "serve", 10: "fail", 40: "fail"}, "1:tunnel 42:direct 72:tunnel"},
		"blames an outage for failures":   {events{10: "fail", 11: "down", 12: "up", 20: "try"}, "1:tunnel"},
	} {
		if got := runSelector(test.events, 1000); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}

func TestHoldDownIsBounded(t *testing.T) {
	var s selector
	for now := sec; now < 24*time.Hour; now += s.holdDown {
		s.step(now, observation{heard: now, hostFault: true})
	}
	if s.holdDown != maxHoldDown {
		t.Errorf("the hold-down is %v", s.holdDown)
	}
}
