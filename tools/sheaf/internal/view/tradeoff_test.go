package view

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
)

func TestFleetShowsItsBestConditionalAdvice(t *testing.T) {
	site := func(name string, bytes uint64) status.Peer {
		a := status.Advice{Saving: 0.5, BytesLink: bytes, Period: time.Hour}
		return status.Peer{Name: name, Up: true, ConditionalAdvice: []status.Advice{a}}
	}
	peers := []status.Peer{site("small", 1), site("large", 2)}
	for _, names := range [][]string{nil, {"small", "large"}} {
		var out strings.Builder
		writeAdvice(&out, peers, &Options{Top: 10, Peers: names})
		for text, want := range map[string]bool{"for large": true, "for small": names != nil, "1 more": names == nil} {
			if strings.Contains(out.String(), text) != want {
				t.Errorf("with the names %q, want %q: %t\n%s", names, text, want, &out)
			}
		}
	}
	if warnings := Warnings(&status.Gateway{Peers: peers}); len(warnings) > 0 {
		t.Errorf("the advice causes %v", warnings)
	}
}

func TestMeanDelayIsPerWait(t *testing.T) {
	for waits, want := range map[uint64]string{1: " 600", 3: " 200"} {
		var out strings.Builder
		lane := status.Lane{Packets: 1, Waits: waits, Waited: 600 * time.Millisecond}
		writeLanes(&out, &status.Peer{Lanes: []status.Lane{lane}})
		if !strings.Contains(out.String(), want) {
			t.Errorf("with %d waits: %s", waits, &out)
		}
	}
}

func TestTopicsSayWhenTheyAreLowerBounds(t *testing.T) {
	for _, want := range []bool{false, true} {
		var out strings.Builder
		rows := []status.Event{{Event: "a"}, {Event: "a", IsLowerBound: want}, {Rest: true}}
		writeMessages(&out, "sent", rows, &Options{Topics: 10, Sort: "link"})
		if strings.Contains(out.String(), "lower bounds") != want {
			t.Errorf("want the note: %t\n%s", want, &out)
		}
	}
}
