//go:build linux

package simulate

import (
	"testing"
	"time"
)

// Both hosts pause between the frames of their messages, so that repeated beats fall due there. A host fails at a beat
// or an answer inside a message.
func TestBeatsWaitForTheEndOfAMessage(t *testing.T) {
	const interval = 10 * sec
	s := newSimulator(t)
	for _, name := range []string{"pika", "rhea-activemq", "ws"} {
		t.Run(name, func(t *testing.T) {
			site := newBeatSite(libraryNamed(name), 2, interval)
			for i := range site.Clients {
				for r := range site.Clients[i].Traffic {
					first := 5*interval + time.Duration(r)*sec
					site.Clients[i].Traffic[r] = beatTraffic{First: first, Every: 37 * sec, Until: never, InFragments: true, Pause: interval / 2}
				}
			}
			s.checkBeats(t, site.beatCase, replayOf(t))
		})
	}
}
