package split

import (
	"math"
	"testing"
	"time"
)

// The client pings six times as often as its keepalive suggests. Only a statement can reveal that to the hub.
func TestStatementsReachTheHub(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, _ := l.connect(connect)
		for range 360 {
			time.Sleep(5 * sec)
			client.send(ping)
			client.want(pong, nil)
		}
		site, hub := l.site.Counters(), l.hub.Counters()
		share := float64(hub.AvoidedSent+hub.AvoidedReceived) / float64(site.AvoidedSent+site.AvoidedReceived)
		if math.Abs(share-1) > 0.05 {
			t.Errorf("the hub counts %.2f of the site's figure, want all of it", share)
		}
	})
}

// The hub cannot guess the client's TCP keepalives. Its own messages replace the heartbeat, so the site sends nothing but
// acknowledgements.
func TestAcknowledgementsTakeStatementsAlong(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		client.send("STOMP\n\n\x00")
		server := l.newHost(<-l.hub.accepted, false)
		server.send("CONNECTED\n\n\x00")
		for i := range 200 {
			time.Sleep(20 * sec)
			client.send("\n")
			for range 3 * min(i/10, 1) { // They begin after the last frame with segments.
				l.site.hostShows(client.stream.Key().Local, broker, signKeepalive)
			}
			if i%2 == 0 {
				server.send("RECEIPT\nreceipt-id:1\n\n\x00")
			}
		}

		site, hub := l.site.Counters(), l.hub.Counters()
		share := float64(hub.AvoidedSent+hub.AvoidedReceived) / float64(site.AvoidedSent+site.AvoidedReceived)
		if math.Abs(share-1) > 0.05 {
			t.Errorf("the hub counts %.2f of the site's figure, want 1", share)
		}
	})
}
