//go:build linux

package simulate

import (
	"slices"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
)

// exchange runs ten requests a second, and returns the longest time without a reply. With
// unprompted, the broker sends without being asked. The router keeps its hub while that announces
// the site, which is the worst case.
func (c *cluster) exchange(length time.Duration, unprompted bool, midway func()) (pause time.Duration) {
	route, began := c.active(), time.Now()
	time.AfterFunc(length/2, midway)
	for time.Since(began) < length {
		if !unprompted {
			c.site.send(0)
		}
		time.Sleep(tick)
		if i := slices.IndexFunc(c.hubs, (*member).announces); i >= 0 && !route.announces() {
			route = c.hubs[i]
		}
		asked := slices.ContainsFunc(c.hubs, func(h *member) bool { return h.delivered.Swap(0) != 0 })
		if (asked || unprompted) && route.announces() {
			route.send(1)
		}
		pause = max(pause, time.Since(time.Unix(0, max(c.site.delivered.Load(), began.UnixNano()))))
	}
	return pause
}

func TestHubFailoverTimes(t *testing.T) {
	skipIfShort(t)
	for _, test := range []struct {
		name   string
		target time.Duration
		fail   func(*member)
	}{
		{"crash", 5 * sec, func(h *member) { h.wanDown.Store(true); h.terminate() }},
		{"WAN loss", 5 * sec, func(h *member) { h.wanDown.Store(true) }},
		{"LAN loss", 10 * sec, func(h *member) { h.lanDown.Store(true) }},
		{"drain", sec, func(h *member) { must(h.SetDraining(true)) }},
		{"SIGTERM", sec, func(h *member) { h.terminate() }},
	} {
		for load, unprompted := range map[string]bool{"requests": false, "receiving only": true} {
			t.Run(test.name+"/"+load, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					c := newCluster(t, 40*ms, config.ProfileDefault)
					first := c.active()
					pause := c.exchange(24*sec, unprompted, func() { test.fail(first) })
					t.Log(pause)
					if pause > test.target {
						missTarget(t, "traffic paused for %v, want at most %v", pause, test.target)
					}
					second := c.active()
					first.wanDown.Store(false)
					first.lanDown.Store(false)
					must(first.SetDraining(false))
					time.Sleep(10 * minute)
					if second == first || c.active() != second {
						t.Error("the site did not move exactly once")
					}
				})
			})
		}
	}
}

func TestHubsOnStandbyCostNothing(t *testing.T) {
	for rtt, most := range map[time.Duration]int64{40 * ms: 0, 600 * ms: 2000, 10 * sec: 2000} {
		inVirtualTime(t, func(t *testing.T) {
			c := newCluster(t, rtt, config.ProfileMetered)
			active := c.active()
			spent := func() int64 { return c.site.linkBytes.Load() - active.linkBytes.Load() }
			atStart := spent()
			time.Sleep(time.Hour)
			if atStart > most || spent() != atStart {
				missTarget(t, "round trip %v: the other hubs cost %d bytes at the start, and %d later", rtt, atStart, spent()-atStart)
			}
			must(active.SetDraining(true))
			time.Sleep(sec + 6*rtt)
			if c.active() == active {
				t.Errorf("round trip %v: the site has not moved", rtt)
			}
		})
	}
}

func TestHubIsKeptThroughOutagesOfTheSite(t *testing.T) {
	for _, rtt := range []time.Duration{40 * ms, 600 * ms} {
		inVirtualTime(t, func(t *testing.T) {
			c := newCluster(t, rtt, config.ProfileMetered)
			hub := c.active()
			for outage := 3 * sec; outage < 20*minute; outage *= 2 {
				c.site.wanDown.Store(true)
				c.site.send(0)
				time.Sleep(outage)
				c.site.wanDown.Store(false)
				time.Sleep(minute)
				if c.active() != hub || hub.Status().Peers[0].Lanes[0].Epochs != 1 {
					t.Fatalf("round trip %v: an outage of %v lost the compression state", rtt, outage)
				}
			}
			t.Logf("the other hubs cost %d bytes", c.site.linkBytes.Load()-hub.linkBytes.Load())
		})
	}
}

func TestHubIsReplacedForAnIdleSite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 40*ms, config.ProfileDefault)
		first := c.active()
		first.wanDown.Store(true)
		time.Sleep(9*new(engine.Config).Times().Keepalive + 5*sec)
		if c.active() == first {
			t.Error("the site has not moved")
		}
	})
}

func TestHubsAllUnhealthy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 40*ms, config.ProfileMetered)
		for _, h := range c.hubs {
			h.lanDown.Store(true)
		}
		time.Sleep(time.Hour)
		before := c.site.linkBytes.Load()
		time.Sleep(time.Hour)
		perHub := (c.site.linkBytes.Load() - before) / int64(len(c.hubs))
		t.Log(before, perHub)
		if perHub > 25e3 {
			missTarget(t, "waiting costs %d bytes per hub and hour", perHub)
		}
		c.hubs[1].lanDown.Store(false)
		time.Sleep(2 * minute)
		if c.active() != c.hubs[1] {
			t.Error("the site has not found the hub that recovered")
		}
	})
}

// The old hub has nothing to send, so only the end of the site's regular data can alert it.
func TestHubWithdrawsASiteThatOnlySends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 40*ms, config.ProfileDefault)
		first := c.active()
		time.AfterFunc(60500*ms, func() { first.wanDown.Store(true) })
		for range 65 {
			c.site.send(0)
			time.Sleep(sec)
		}
		if c.active() == first {
			t.Error("the site has not moved")
		}
	})
}
