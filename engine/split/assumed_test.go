package split

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// connectEvery returns a CONNECT with a keepalive of up to two minutes.
func connectEvery(keepalive time.Duration) string {
	return strings.Replace(connect, "\x1e", string(rune(keepalive/sec)), 1)
}

// sendEvery makes the host send a text n times, each after a pause.
func (h *host) sendEvery(pause time.Duration, n int, text string) {
	for range n {
		time.Sleep(pause)
		h.send(text)
	}
}

// wantAssumed checks that the hub counts no more local keepalives than the site, and at least a percentage of them.
func (l *link) wantAssumed(what string, percent uint64) {
	l.t.Helper()
	time.Sleep(sec)
	site, hub := l.site.Counters().PingsAnswered, l.hub.Counters().PingsAssumed
	if hub > site || 100*hub < percent*site {
		l.t.Errorf("%s: the hub counts %d local keepalives, want %d to 100 %% of the site's %d", what, hub, percent, site)
	}
}

func TestHubCountsOnlyKeepalivesThatTheSiteTook(t *testing.T) {
	for name, c := range map[string]struct {
		keepalive time.Duration
		run       func(l *link, client *host)
		percent   uint64
	}{
		"punctual pings":   {time.Minute, func(_ *link, h *host) { h.sendEvery(time.Minute, 60, ping) }, 85},
		"frequent pings":   {5 * sec, func(_ *link, h *host) { h.sendEvery(5*sec, 200, ping) }, 65},
		"rare pings":       {2 * time.Minute, func(_ *link, h *host) { h.sendEvery(2*time.Minute, 30, ping) }, 85},
		"late pings":       {5 * sec, func(_ *link, h *host) { h.sendEvery(7*sec, 200, ping) }, 85},
		"messages instead": {30 * sec, func(_ *link, h *host) { h.sendEvery(20*sec, 30, publish0) }, 0},
		"held messages":    {2 * sec, func(_ *link, h *host) { h.sendEvery(sec, 100, publish0) }, 0},
		"a long silence":   {30 * sec, func(_ *link, h *host) { h.sendEvery(5*time.Minute, 3, publish0) }, 0},
		"messages between the pings": {30 * sec, func(_ *link, h *host) {
			for range 10 {
				h.sendEvery(30*sec, 9, ping)
				h.sendEvery(10*sec, 1, publish0)
			}
		}, 70},
		"a client that leaves in an outage": {5 * sec, func(l *link, h *host) {
			l.down()
			time.Sleep(retention - sec)
			h.hangUp()
			l.up()
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, l *link) {
				client, _ := l.connect(connectEvery(c.keepalive))
				c.run(l, client)
				l.wantAssumed("at the end", c.percent)
			})
		})
	}
}

func TestHubCountsNoMoreKeepalivesThanAnyClientSends(t *testing.T) {
	for seed := range uint64(30) {
		bubble(t, func(t *testing.T, l *link) {
			random := rand.New(rand.NewPCG(seed, 0))
			keepalive := time.Duration(2+random.IntN(119)) * sec
			pingShare := random.Float64()
			client, _ := l.connect(connectEvery(keepalive))
			for range 40 {
				text := publish0
				if random.Float64() < pingShare {
					text = ping
				}
				client.sendEvery(time.Duration(float64(keepalive)*min(2*random.Float64(), 1)), 1, text)
				l.wantAssumed(fmt.Sprint("seed ", seed), 0) // Its pause makes some pings a second late.
			}
		})
	}
}

func TestHubCountsTheHeartbeatsThatTheSiteTook(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		client.send("STOMP\n\n\x00")
		server := l.newHost(<-l.hub.accepted, false)
		server.send("CONNECTED\n\n\x00")
		client.sendEvery(10*sec, 200, "\n")
		l.wantAssumed("an idle host", 80)

		client.sendEvery(2*sec, 500, "SEND\n\n\x00")
		l.down()
		time.Sleep(retention - sec)
		l.up()
		l.wantAssumed("messages and an outage", 0)
	})
}

func TestCountOfKeepalivesOutlastsTheSite(t *testing.T) {
	for name, stop := range map[string]func(*link, *host){
		"a crash": func(l *link, _ *host) { l.down() },
		"a stop": func(l *link, client *host) {
			client.hangUp()
			time.Sleep(sec)
			l.down()
		},
	} {
		bubble(t, func(t *testing.T, l *link) {
			var taken, before uint64
			for range 2 {
				client, _ := l.connect(connect)
				client.sendEvery(30*sec, 20, ping)
				stop(l, client)
				time.Sleep(2 * time.Minute)
				taken += l.site.Counters().PingsAnswered
				l.site.Reset()
				l.site = l.newGateway(10 * sec)
				l.up()
				time.Sleep(sec)

				got := l.hub.Counters().PingsAssumed
				if got <= before || got > taken {
					t.Errorf("after %s, the hub counts %d keepalives, want more than %d and at most %d", name, got, before, taken)
				}
				before = got
			}
		})
	}
}
