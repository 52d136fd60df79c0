package split

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/timerwheel"
)

// connectWithLongKeepalive returns the CONNECT of client number i.
func connectWithLongKeepalive(i int) string {
	return strings.NewReplacer("\x00\x1e", "\xff\xff", "id", fmt.Sprintf("%c%c", 'a'+i/26, 'a'+i%26)).Replace(connect)
}

// A hub with many connections wakes a few times a second for their pings, and omits none.
func TestPingsOfManyConnectionsAreBatched(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		const clients, period, periods = 600, 45 * sec, 4
		for i := range clients {
			l.connect(connectWithLongKeepalive(i))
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

// A packet that arrives between a ping's deadline and its batch replaces the ping, if the broker replies to it.
func TestTrafficReplacesALatePing(t *testing.T) {
	const pubrel, pubcomp = "\x62\x02\x00\x01", "\x70\x02\x00\x01"
	for reply, want := range map[string]int{pubcomp: 0, "": 1} {
		bubble(t, func(t *testing.T, l *link) {
			const others, period, transit = 200, 10 * sec, burst + delay
			for i := range others { // With so many timers, the wheel rounds their deadlines.
				l.connect(connectWithLongKeepalive(i))
			}
			client, server := l.connect(connectWithLongKeepalive(others))
			time.Sleep(period - 2*transit + ms)
			client.send(pubrel)
			time.Sleep(transit)
			server.want(pubrel, nil)
			server.send(reply)
			time.Sleep(timerwheel.MaxSlack)
			if got := locked(server, &server.pings); got != want {
				t.Errorf("a broker that replies %q got %d pings, want %d", reply, got, want)
			}
		})
	}
}
