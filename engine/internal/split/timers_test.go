package split

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A hub with many connections wakes a few times a second for their pings, and omits none.
func TestPingsOfManyConnectionsAreBatched(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		const clients, period, periods = 600, 45 * sec, 4
		withoutKeepalive := strings.Replace(connect, "\x1e", "\x00", 1)
		for i := range clients {
			l.connect(strings.Replace(withoutKeepalive, "id", fmt.Sprintf("%c%c", 'a'+i/26, 'a'+i%26), 1))
		}
		time.Sleep(3 * time.Minute) // The early pings end.
		first := l.hub.Status().PingsSent
		last, batches := first, 0
		for end := time.Now().Add(periods*period + sec); time.Now().Before(end); time.Sleep(10 * ms) {
			if sent := l.hub.Status().PingsSent; sent != last {
				last = sent
				batches++
			}
		}
		if pings := last - first; pings < periods*clients || batches > 4*periods*int(period/sec) {
			t.Errorf("%d pings in %d batches", pings, batches)
		}
	})
}
