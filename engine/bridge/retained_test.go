package bridge

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/mqttpacket"
	_ "sheaf/internal/testbed/testenv"
)

// TestRetainedMessages runs scripts on one topic of the commands. ">x" is a retained message of the site that crosses, and
// "<x" one of the central broker. ">x!" is answered without crossing, and "<x!" loses its retain flag. "=x" is not retained.
// "~x" appears on the watch, and "dropped" follows each message that counts as dropped.
func TestRetainedMessages(t *testing.T) {
	for name, script := range map[string]string{
		"copy":                  "<old connect >old! <new",
		"copy in a long queue":  "<old connect <new connect >old! dropped >new!",
		"deleted command":       "<old connect < >old!",
		"gateway restarts":      "<old restart >old! >reply",
		"local override":        "<on <off connect >off! >on! dropped >on!",
		"override and back":     "<on connect >on! >on! >off >on! dropped",
		"echo in an outage":     "wait <on ~on pause ~on connect >on! dropped >on!",
		"delivered echo":        "wait <on ~on pause ~on >on answer connect >on!",
		"reply":                 "<open >done connect >done >other",
		"not retained":          "<open connect =open",
		"deletion by a device":  "<open < connect >",
		"echo of a new command": "<open >open connect >open!",
		"echo after a while":    "<open connect wait >open",
		"echo under load":       "<open connect load wait >open!",
		"own message returns":   ">on connect >off <on! connect >on",
		"the same as a command": ">on >off connect <on! <on connect >on!",
		"command after a while": ">on >off connect wait <on connect >on!",
	} {
		for _, login := range []struct{ connect, answer, properties string }{{connect21, connack(""), list("")}, {connect311, "\x20\x02\x01\x00", ""}} {
			path := filepath.Join(t.TempDir(), "state", "sheaf.retained")
			t.Run(name, func(t *testing.T) {
				withRig(t, noLimits, func(g *rig) {
					watched, conn := newBroker(g.T)
					go g.watch(g.Context(), newSide(conn), g.record)
					for i, word := range strings.Fields("restart " + script) {
						id, payload, isChanged := i+1, strings.TrimSuffix(word[1:], "!"), strings.HasSuffix(word, "!")
						retained, live := publish(qos1|retain, id, "c/valve", login.properties+payload), publish(qos1, id, "c/valve", login.properties+payload)
						switch {
						case word == "restart":
							g.memory = &memory{retained: openRetainedLog(path), witness: &g.witness}
							must(g.T, g.memory.retained.save())
							g.Cleanup(g.memory.retained.close)
							fallthrough
						case word == "connect":
							g.dial(login.connect)
							g.centre.send(login.answer)
						case word == "dropped":
						case word == "pause":
							time.Sleep(copyLag)
						case word == "answer":
							g.centre.send(ack(id - 1))
						case word[0] == '~':
							watched.send(publish(qos1|retain, id, "c/valve", payload))
						case word == "load":
							time.Sleep(time.Nanosecond)
							for n := range int(g.relay.inflight.Limit) {
								g.site.send(message(1000+n, 9))
							}
							g.centre.send(ack(1000))
						case word == "wait":
							time.Sleep(catchUpTime - time.Since(g.relay.connectedAt))
							g.relay.evidence(time.Now())
						case word[0] == '=':
							g.site.send(live)
							g.centre.want(live)
						case word[0] == '>' && isChanged:
							g.site.send(retained)
							g.centre.want()
							g.site.want(ack(id))
						case word[0] == '>':
							g.site.send(retained)
							g.centre.want(retained)
						case isChanged:
							g.centre.send(retained)
							g.site.want(live)
						default:
							g.centre.send(retained)
							g.site.want(retained)
						}
						g.site.take()
						g.centre.take()
					}
					if got, want := g.status().Dropped, strings.Count(script, "dropped"); got != uint64(want) {
						g.Errorf("%d messages count as dropped, want %d", got, want)
					}
				})
			})
		}
	}
}

// noteCommand records a retained command, and returns its fingerprint.
func noteCommand(l *retainedLog, topic, payload any) fingerprint {
	p := mqttpacket.Publish{Topic: fmt.Sprint(topic), Payload: fmt.Append(nil, payload)}
	l.note(p, fingerprintOf(p), fromCentre)
	return fingerprintOf(p)
}

func TestRetainedLogIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sheaf.retained")
	l := openRetainedLog(path)
	defer l.close()
	must(t, l.save())
	want := func(message fingerprint, isKnown bool) {
		t.Helper()
		for _, l := range []*retainedLog{l, openRetainedLog(path)} {
			if l.hasCome(message, fromCentre, l.nextSerial()) != isKnown {
				t.Errorf("with %d crossings, want %v", len(l.crossings), isKnown)
			}
		}
	}
	lasting, replaced := noteCommand(l, "lasting", 0), noteCommand(l, "busy", "first")
	var recent fingerprint
	for i := range 2*maxCrossings - 3 {
		recent = noteCommand(l, "busy", i)
	}
	want(replaced, true)
	noteCommand(l, "busy", "last")
	want(replaced, false)
	want(recent, true)
	want(lasting, true)
	for i := range maxCrossings {
		noteCommand(l, i, "on")
	}
	want(lasting, false)
	if len(l.crossings) != maxCrossings {
		t.Errorf("got %d crossings", len(l.crossings))
	}
}

func TestWitnessIsBounded(t *testing.T) {
	var w witness
	for i := range maxCrossings + 1 {
		w.notePublish(time.Now(), fingerprint(i))
		if want := i%maxCrossings + 1; len(w.sightings) != want {
			t.Fatalf("got %d sightings, want %d", len(w.sightings), want)
		}
	}
}

func TestRetainedLogSurvivesDamage(t *testing.T) {
	const format1 = "sheaf retained 1\n" + "\x01" + "topic..." + "\x00\x00\x00\x00\x00\x00\x00\x07"
	for text, isKnown := range map[string]bool{
		format1: true, format1 + "\x01torn": true, format1 + strings.Repeat("\x00", 40): true,
		format1[:len(format1)-1]: false, strings.Replace(format1, "1", "2", 1): false,
	} {
		path := filepath.Join(t.TempDir(), "sheaf.retained")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		l := openRetainedLog(path)
		must(t, l.save())
		next := noteCommand(l, "next", 1)
		l.close()
		l = openRetainedLog(path)
		if l.hasCome(7, fromCentre, 1) != isKnown || !l.hasCome(next, fromCentre, 1) {
			t.Errorf("%q: got %+v", text, l.crossings)
		}
	}
}

// A power cut loses what has not been synced, and each needless sync wears a router's flash.
func TestRetainedLogIsSyncedOnceAfterAChange(t *testing.T) {
	l := openRetainedLog(filepath.Join(t.TempDir(), "sheaf.retained"))
	defer l.close()
	must(t, l.save())
	syncs := 0
	defer func() { durable.Sync = (*os.File).Sync }()
	durable.Sync = func(*os.File) error {
		syncs++
		return nil
	}
	noteCommand(l, "valve", "open")
	for range 2 {
		must(t, l.save())
		if syncs != 1 {
			t.Errorf("the log has been synced %d times", syncs)
		}
	}
}

func FuzzRetainedLog(f *testing.F) {
	f.Add(appendCrossing([]byte(retainedHeader), crossing{origin: fromSite, topic: 1, message: 2}))
	f.Fuzz(func(t *testing.T, text []byte) {
		if n := len(parseCrossings(text)); n*crossingSize > len(text) {
			t.Errorf("got %d crossings", n)
		}
	})
}
