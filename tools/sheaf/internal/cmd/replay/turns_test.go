package replay

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// agentWrites returns the writes of a client that sends 14 messages every 10 s. The server answers each after the round
// trip, and the next follows the given time after the one before.
func agentWrites(e exchange, roundTrip, spacing time.Duration) (all []hostWrite) {
	for flush := range 6 {
		for n := range 14 {
			at := time.Duration(flush)*10*time.Second + time.Duration(n)*spacing
			all = append(all, hostWrite{at, 0, e.server, false, e.request}, hostWrite{at + roundTrip, 0, e.server, true, e.answer})
		}
	}
	return all
}

func TestWindowsGainNothingForASenderThatWaits(t *testing.T) {
	const us, ms = time.Microsecond, time.Millisecond
	mqtt := exchange{"192.0.2.2:1883", []byte("\x32\x09\x00\x01t\x00\x0121.5"), []byte("\x40\x02\x00\x01")}
	redis := exchange{"192.0.2.2:6379", []byte("*3\r\n$7\r\nPUBLISH\r\n$1\r\nt\r\n$4\r\n21.5\r\n"), []byte(":1\r\n")}
	hub := windowedHub(t)
	for _, c := range []struct {
		name               string
		roundTrip, spacing time.Duration
		waits              bool
	}{
		{"on a desk", 100 * us, 300 * us, true},
		{"over a link", 80 * ms, 81 * ms, true},
		{"a slow device", 80 * ms, 89 * ms, true},
		{"by its own clock", 80 * ms, 91 * ms, false},
		{"by its own clock on a desk", 100 * us, 2 * ms, false},
		{"with two under way", 80 * ms, 40*ms + 100*us, false},
	} {
		for _, e := range []exchange{mqtt, redis} {
			capture := captureOf(t, agentWrites(e, c.roundTrip, c.spacing))
			v := verdictOf(t, capture, "-c", hub)
			windowed := v.With
			if isStated := strings.Contains(fmt.Sprint(v.Assumptions), "waits for each"); isStated != c.waits {
				t.Errorf("%s, %s: got the assumptions %q; want one about waiting: %v", c.name, e.server, v.Assumptions, c.waits)
			}

			// A sender that waits needs two packets for each message.
			const messages, leastExchange = 14 * 30 * 86400 / 10, 2 * 35
			if isBatched := windowed < messages*leastExchange; isBatched == c.waits {
				t.Errorf("%s, %s: %d bytes with windows; want batches: %v", c.name, e.server, windowed, !c.waits)
			}
		}
	}

	// The site's own broker would answer at once.
	report := verdictText(replayText(t, captureOf(t, agentWrites(mqtt, 80*ms, 81*ms))))
	if strings.Contains(report, "split.window=") || !strings.Contains(report, "with store and forward") {
		t.Errorf("want store and forward instead of windows in:\n%s", report)
	}
}

func TestVerdictMentionsWaitingOnlyIfItIsCommon(t *testing.T) {
	const roundTrip, messages = 100 * time.Microsecond, 20
	server, publish, ack := "192.0.2.2:1883", []byte("\x32\x09\x00\x01t\x00\x0121.5"), []byte("\x40\x02\x00\x01")
	for waiting, want := range map[int]bool{messages / 10: false, messages/10 + 1: true} {
		var writes []hostWrite
		at := time.Duration(0)
		for n := range messages {
			writes = append(writes, hostWrite{at, 0, server, false, publish}, hostWrite{at + roundTrip, 0, server, true, ack})
			at += 2 * roundTrip
			if n >= waiting {
				at += time.Second
			}
		}
		assumptions := fmt.Sprint(verdictOf(t, captureOf(t, writes), "-c", windowedHub(t)).Assumptions)
		if strings.Contains(assumptions, "waits for each") != want {
			t.Errorf("with %d of %d messages that wait: got %s; want waiting mentioned: %v", waiting, messages, assumptions, want)
		}
	}
}

// The acknowledgements of a log are made up, so they show nothing about its clients.
func TestLogShowsNoSenderThatWaits(t *testing.T) {
	monthWith := func(spacing float64) uint64 {
		var log strings.Builder
		for i := range 60 {
			fmt.Fprintf(&log, `{"t":%v,"qos":1,"topic":"a","payload":"1"}`, float64(i/10*10)+float64(i%10)*spacing)
		}
		return verdictOf(t, log.String(), "-c", windowedHub(t)).With
	}
	wantNear(t, "messages that are 1 ms apart", monthWith(0.001), monthWith(0.002), 0.1)
}
