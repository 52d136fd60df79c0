package tlsterm

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
)

func TestDetoursEndInBatchesAndOnce(t *testing.T) {
	for name, c := range map[string]struct {
		sites, each int
		want        [3]int
	}{
		"at a site's bound":   {1, maxSiteResets, [3]int{maxSiteResets}},
		"past a site's bound": {1, maxSiteResets + 1, [3]int{maxSiteResets, 1}},
		"past the hub's":      {maxResets + 1, 1, [3]int{maxResets, 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s detours
			isOver, resets := false, 0
			for range c.sites {
				site := new(Site)
				for range c.each {
					attempt := site.tracker.choose(ways.Client{}, time.Time{})
					s.add(&detour{site: site, attempt: attempt, isOver: func() bool { return isOver }, reset: func() { resets++ }})
				}
			}
			time.Sleep(time.Hour)
			early := s.resetSome(time.Time{})
			time.Sleep(time.Second)
			isOver = true
			renewal := time.Now()
			got := [3]int{s.resetSome(renewal), s.resetSome(renewal), s.resetSome(renewal)}
			if early != 0 || got != c.want || resets != c.sites*c.each {
				t.Errorf("%s: %d resets come early, and then %v, want %v; %d in all", name, early, got, c.want, resets)
			}
		})
	}
}

func TestRenewalSparesAShortVisit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s detours
		site := new(Site)
		attempt := site.tracker.choose(ways.Client{}, time.Time{})
		s.add(&detour{site: site, attempt: attempt, isOver: func() bool { return true }, reset: func() {}})
		time.Sleep(minLifetime - time.Nanosecond)
		renewal := time.Now()
		early := s.resetSome(renewal)
		time.Sleep(time.Nanosecond)
		if due := s.resetSome(renewal); early != 0 || due != 1 {
			t.Errorf("%d resets come before the end of the least lifetime, and %d at it", early, due)
		}
	})
}

// A device that was reset earlier would only come back to the hub.
func TestDetourOutlastsTheSitesPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Site
		s.noteRefusal()
		time.Sleep(keyless.RefusalTime + refusalDelay - time.Nanosecond)
		before := s.isAsking()
		time.Sleep(time.Nanosecond)
		if before || !s.isAsking() {
			t.Errorf("the site asks before the end of its pause: %v, and at it: %v", before, s.isAsking())
		}
	})
}
