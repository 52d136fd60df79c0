package conncore

import (
	"strings"
	"testing"
)

// A host that has said goodbye takes a clean close as proof of delivery. Whenever its gateway stops, and whatever
// the link does, it must get its end of file only if all that it has sent arrives.
func TestCleanCloseMeansDelivery(t *testing.T) {
	for _, test := range []struct {
		opening, goodbye []string
		last             string
	}{
		{[]string{"client sends CONNECT", "broker sends CONNACK"}, []string{"client sends PUBLISH", "client sends DISCONNECT"}, "DISCONNECT"},
		{[]string{"client sends CONNECT", "broker sends CONNACK"}, []string{"client sends PUBLISH", "client closes"}, "PUBLISH"},
		{[]string{"client sends BYTES"}, []string{"client sends PUBLISH", "client closes"}, "PUBLISH"},
	} {
		for _, link := range []string{"link fails", "link returns"} {
			for stopAt := range len(test.goodbye) + 1 {
				w := newWorld(t, 0)
				w.brokersClose = true
				do := func(events ...string) {
					for _, event := range events {
						words := strings.Fields(event)
						w.act(words[0], words[1:])
					}
				}
				for _, event := range test.opening {
					do(event)
					w.runUntil(w.now + 3*delay)
				}
				do(link)
				do(test.goodbye[:stopAt]...)
				do("client loses its gateway")
				do(test.goodbye[stopAt:]...)
				w.runUntil(w.now + ResetStallTimeout)

				log := strings.Join(w.log, "\n")
				isClean, hasArrived := strings.Contains(log, "client gets EOF"), strings.Contains(log, test.last)
				if isClean != hasArrived || !isClean && !strings.Contains(log, "client gets RESET") {
					t.Errorf("%s, and the gateway stops after %d of %q:\n%s", link, stopAt, test.goodbye, log)
				}
			}
		}
	}
}
