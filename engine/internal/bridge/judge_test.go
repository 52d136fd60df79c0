package bridge

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestJudge runs scripts. A number waits for so many seconds, with a sample after each. A word in capitals is the
// expected condition, and the others are events.
func TestJudge(t *testing.T) {
	for name, script := range map[string]string{
		"idle":                 "idle 1000 FINE",
		"stall":                "idle 10 due 19 FINE 1 STALLED 500 STALLED ack 1 FINE",
		"stall under load":     "idle 10 due 10 due 9 FINE due 1 STALLED",
		"stall after progress": "idle 10 due ack 5 due 19 FINE 1 STALLED",
		"late copy":            "idle 10 ack 1 due 100 FINE",
		"slow link":            "idle 10 due busy 300 FINE",
		"long window":          "idle window 10 due 79 FINE 1 STALLED",
		"hidden by TLS":        "unseen 10 due 300 FINE",
		"outage":               "down outage due 1000 FINE tunnel 89 FINE idle ack 100 FINE",
		"refused":              "down 89 FINE 1 DISCONNECTED idle 1 FINE",
		"broker stopped":       "idle 10 down mute 89 FINE 1 SILENT",
		"the same with TLS":    "unseen 10 mute 89 FINE 1 SILENT",
		"watch edited away":    "idle mute 1000 FINE",
		"large message":        "idle 10 due drop 1 DROPPING 299 DROPPING 1 FINE",
	} {
		now := time.Unix(1e9, 0)
		j, e := newJudge(now), Evidence{IsTunnelUp: true}
		var dropped uint64
		isMute, got := false, ""
		events := map[string]func(){
			"unseen": func() { e.Connection = Unseen }, "down": func() { e.Connection = Down },
			"idle": func() { e.Connection = Idle }, "busy": func() { e.Connection = Busy },
			"outage": func() { e.IsTunnelUp = false }, "tunnel": func() { e.IsTunnelUp = true }, "window": func() { e.Delay = time.Minute },
			"due": func() { j.hear(now, true) }, "ack": func() { e.Answers++ }, "drop": func() { dropped++ }, "mute": func() { isMute = true },
		}
		for i, word := range strings.Fields(script) {
			seconds, err := strconv.Atoi(word)
			for range seconds {
				now = now.Add(time.Second)
				if !isMute {
					j.hear(now, false)
				}
				got = strings.ToUpper(string(j.sample(now, e, dropped)))
			}
			if event := events[word]; event != nil {
				event()
			} else if err != nil && got != strings.TrimPrefix(word, "FINE") {
				t.Errorf("%s: word %d: got %q, want %s", name, i+1, got, word)
			}
		}
	}
}
