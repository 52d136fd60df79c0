package bridge

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
)

// TestJudge runs scripts. A number waits for so many seconds, with a sample after each. A word in capitals is the
// expected condition, and the others are events. "ack" is a counted acknowledgement, and "settle" that of the last message.
func TestJudge(t *testing.T) {
	for name, script := range map[string]string{
		"idle":                 "idle 1000 FINE",
		"stall":                "idle 10 due 19 FINE 1 STALLED 500 STALLED ack 1 FINE",
		"stall under load":     "idle 10 due 10 due 9 FINE due 1 STALLED",
		"stall after progress": "idle 10 due ack 5 due 19 FINE 1 STALLED",
		"late copy":            "idle 10 ack 1 due 100 FINE",
		"slow link":            "idle 10 due busy 19 FINE 1 BEHIND ack 1 FINE",
		"counted backlog":      "busy 10 due due 10 ack 9 FINE 1 BEHIND",
		"long window":          "idle window 10 due 129 FINE 1 STALLED",
		"hidden by TLS":        "unseen 10 due 300 FINE",
		"outage":               "down outage due 1000 FINE tunnel 89 FINE idle ack 100 FINE",
		"gap":                  "full 10 due outage 1000 FINE tunnel 19 FINE 1 BEHIND",
		"refused":              "down 89 FINE 1 DISCONNECTED idle 1 FINE",
		"broker stopped":       "idle 10 down mute 89 FINE 1 SILENT",
		"the same with TLS":    "unseen 10 mute 89 FINE 1 SILENT",
		"watch edited away":    "idle mute 1000 FINE",
		"nothing stored":       "down 10 connect idle 100 FINE",
		"unknown backlog":      "down 10 connect full 19 FINE 1 BEHIND due settle 1 FINE",
		"expired in the queue": "full 10 due 5 due settle 100 FINE",
		"expired at its end":   "down 10 due 10 connect busy send 15 send 15 FINE",
		"unanswered":           "busy 10 send 19 FINE 1 BEHIND",
	} {
		now := time.Unix(1e9, 0)
		j, e := newJudge(now), Evidence{IsTunnelUp: true}
		var last fingerprint
		isMute, got := false, ""
		events := map[string]func(){
			"unseen": func() { e.Connection = Unseen }, "down": func() { e.Connection = Down },
			"idle": func() { e.Connection = Idle }, "busy": func() { e.Connection = Busy }, "full": func() { e.Connection = Full },
			"outage": func() { e.IsTunnelUp = false }, "tunnel": func() { e.IsTunnelUp = true }, "window": func() { e.Delay = time.Minute },
			"ack": func() { e.Answers++ }, "settle": func() { j.settle(now, last) }, "mute": func() { isMute = true },
			"connect": func() { j.connect(now) }, "send": func() { e.load.oldest = now },
			"due": func() {
				last++
				j.accept(now, last)
			},
		}
		for i, word := range strings.Fields(script) {
			seconds, err := strconv.Atoi(word)
			for range seconds {
				now = now.Add(time.Second)
				if !isMute {
					j.lastSeenAt = now
				}
				got = strings.ToUpper(string(j.sample(now, e).Condition))
			}
			if event := events[word]; event != nil {
				event()
			} else if err != nil && got != strings.TrimPrefix(word, "FINE") {
				t.Errorf("%s: word %d: got %q, want %s", name, i+1, got, word)
			}
		}
	}
}

// TestJudgeNamesALimitThatWouldDo runs a queue for 100 s, on a link whose fastest round trip takes 600 ms.
func TestJudgeNamesALimitThatWouldDo(t *testing.T) {
	const fastest = 600 * time.Millisecond
	run := func(rate int, limit uint16, roundTrip time.Duration, payloads fingerprint) (b status.Bridge) {
		start := time.Unix(1e9, 0)
		j := newJudge(start)
		accepted, settled := 0, 0
		for elapsed := roundTrip; elapsed <= 100*time.Second; elapsed += roundTrip {
			now := start.Add(elapsed)
			for n := 0; n < int(limit) && settled < accepted; n++ {
				j.settle(now, 1+fingerprint(settled)%payloads)
				settled++
			}
			for ; accepted < int(elapsed.Seconds()*float64(rate)); accepted++ {
				j.accept(now, 1+fingerprint(accepted)%payloads)
			}
			b = j.sample(now, Evidence{Connection: Full, IsTunnelUp: true, load: load{fastest: fastest, mean: roundTrip}, inflight: status.BridgeInflight{Limit: limit}})
		}
		return b
	}
	for _, payloads := range []fingerprint{1, 7, 1 << 30} {
		for _, rate := range []int{50, 300} {
			b := run(rate, 20, fastest, payloads)
			age := 100 * time.Second * time.Duration(rate-33) / time.Duration(rate)
			if b.Condition != status.BridgeBehind || (b.Waiting-age).Abs() > 2*time.Second || b.Inflight.Needed > uint16(4*rate) {
				t.Errorf("%d a second: got %+v, want an age of %v", rate, b, age)
			}
			b = run(rate, b.Inflight.Needed, fastest, payloads)
			if b.Condition != "" {
				t.Errorf("%d a second, with the limit that would do: got %+v", rate, b)
			}
		}
	}
	if b := run(50, 20, queueingFactor*fastest, 1); b.Condition != status.BridgeBehind || b.Inflight.Needed != 0 {
		t.Errorf("on a full link, got %+v", b)
	}
}

// Doctor compares this count with the queue of a bridge whose connection is hidden.
func TestStatusCountsRecentMessages(t *testing.T) {
	start := time.Unix(1e9, 0)
	for accepted, want := range map[int]int{maxWaiting - 2: maxWaiting - 2, maxWaiting + 1: 0} {
		s := &Server{judge: newJudge(start)}
		s.judge.watchedSince = start
		s.judge.accept(start, 1)
		for range accepted {
			s.judge.accept(start.Add(2*graceTime), 1)
		}
		if len(s.judge.waiting) > maxWaiting || s.judge.sample(start.Add(2*graceTime-1), Evidence{}).AcceptedIn != 0 {
			t.Errorf("the count is unbounded, or comes too early")
		}
		s.judged = s.judge.sample(start.Add(2*graceTime), Evidence{})
		if b := s.status(); b.Accepted != want || (b.AcceptedIn == 0) != (want == 0) {
			t.Errorf("got %+v, want %d", b, want)
		}
	}
}
