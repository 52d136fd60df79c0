package split

import (
	"strings"
	"testing"
	"time"
)

var connectRare = strings.Replace(connect, "\x00\x1e", "\x04\xb0", 1) // The keepalive is 20 minutes.

func (g *gateway) followClients(follow bool) {
	options := *g.proxy.options.Load()
	options.FollowClients = follow
	g.proxy.options.Store(&options)
}

func TestHeartbeatFollowsRareClients(t *testing.T) {
	for name, test := range map[string]struct {
		site, hub bool
		connects  []string
		every     time.Duration
		exchanges int // exchanges is the number in an hour.
	}{
		"a rare client":            {true, true, []string{connectRare}, 20 * time.Minute, 3},
		"three that ping together": {true, true, []string{connectRare, connectRare, connectRare}, 20 * time.Minute, 3},
		"one that pings often":     {true, true, []string{connectRare}, 20 * sec, 56},
		"beside a short keepalive": {true, true, []string{connectRare, connect}, 30 * sec, 56},
		"the site has set it":      {false, true, []string{connectRare}, 20 * time.Minute, 56},
		"the hub has set it":       {true, false, []string{connectRare}, 20 * time.Minute, 48},
	} {
		bubble(t, func(t *testing.T, l *link) {
			l.site.followClients(test.site)
			l.hub.followClients(test.hub)
			var clients []*host
			for i, text := range test.connects {
				client, _ := l.connect(strings.Replace(text, "id", string([]byte{'c', '0' + byte(i)}), 1))
				clients = append(clients, client)
			}
			time.Sleep(sec)
			frames := l.framesDuring(func() {
				for range time.Hour / test.every {
					time.Sleep(test.every - sec)
					for _, client := range clients {
						client.send(ping)
					}
					time.Sleep(sec)
					for _, client := range clients {
						client.want(pong, nil)
					}
				}
			})
			if frames != 2*test.exchanges {
				t.Errorf("%s: %d frames", name, frames)
			}
		})
	}
}

func TestRareClientLearnsOfADeadLinkAtItsNextPing(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.site.followClients(true)
		l.hub.followClients(true)
		client, _ := l.connect(connectRare)
		time.Sleep(5 * time.Minute)
		l.down()
		client.send(ping)
		time.Sleep(time.Minute)
		client.want("", nil)
	})
}

// The first ping comes just too early for a probe. The broker must still get a ping before its keepalive expires.
func TestBrokerKeepsARareClient(t *testing.T) {
	const keepalive = 2 * time.Minute
	bubble(t, func(t *testing.T, l *link) {
		l.site.followClients(true)
		l.hub.followClients(true)
		client, server := l.connect(strings.Replace(connect, "\x1e", "\x78", 1))
		go func() {
			for range 10 {
				time.Sleep(59 * sec)
				client.send(ping)
				time.Sleep(keepalive * 7 / 5)
				client.send(ping)
			}
		}()
		pings, fedAt := 0, l.now()
		for range 30 * 60 {
			time.Sleep(sec)
			if n := locked(server, &server.pings); n != pings {
				pings, fedAt = n, l.now()
			}
			if l.now()-fedAt >= keepalive*3/2 {
				t.Fatalf("the broker has had nothing since %v", fedAt)
			}
		}
	})
}
