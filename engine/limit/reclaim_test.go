package limit

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/tunnel"
)

const day = 24 * time.Hour

// The manual's example, 1,000 sites of five devices in 1 GiB, still fits when a tenth of them returns after a rollout.
func TestDocumentedFleetFitsAfterARollout(t *testing.T) {
	const sites, parked, devices = 1000, 100, 5
	for _, grown := range []int{lightSite, 600 << 10, afterImage} {
		h := newTestHub(1<<30/10*9, sites)
		h.join(sites - parked)
		split := openSplit(&h.ProcessBudget, (sites-parked)*devices)
		for _, s := range h.sites[:sites-parked] {
			s.hold(grown)
			h.step(5 * time.Second)
		}

		h.join(parked)
		split += openSplit(&h.ProcessBudget, parked*devices)
		h.run(day, time.Hour)
		if s := h.Status(); s.Peers != sites || split != sites*devices || s.Used > s.Limit/8*7 || s.FreesTables {
			t.Errorf("with %d bytes a site, %d connections are split: %+v", grown, split, s)
		}
		wasHarmed := func(s *testSite) bool { return len(s.ends) > 1 || s.tables != fullTables || s.Status().Ended > 0 }
		if slices.ContainsFunc(h.sites, wasHarmed) || (h.ends == 0) != (grown == lightSite) {
			t.Errorf("with %d bytes a site, %d epochs have ended", grown, h.ends)
		}
	}
}

func TestOnlyAFullHubFreesTables(t *testing.T) {
	h := newTestHub(64<<20, 2)
	h.join(1)
	s := h.sites[0]
	most := int(admissible(h.limit)) - reservedBytes - transportBytes
	s.hold(most)
	h.run(30*day, time.Hour)
	if h.ends > 0 || h.Status().FreesTables {
		t.Fatalf("with room for the other site: %v", s.ends)
	}

	s.hold(most + 1)
	h.step(reportTime - 1)
	if !slices.Equal(s.ends, []error{ErrReclaimed}) || s.tables != fullTables || !h.Status().FreesTables {
		t.Errorf("without room: %v, tables of %d bytes, %+v", s.ends, s.tables, h.Status())
	}
	h.step(1)
	if h.Status().FreesTables {
		t.Error("the warning has outlasted its cause")
	}

	h.join(1)
	s.hold(most + 1)
	if h.ends > 1 {
		t.Error("tables were freed although no site is missing")
	}
}

func TestConnectionsDisplaceOnlyHeavyTables(t *testing.T) {
	h := newTestHub(64<<20, 30)
	h.join(30)
	h.sites[0].hold(lightBytes)
	h.sites[1].hold(lightBytes + 1)
	h.sites[2].hold(30 << 20)

	split := openSplit(&h.ProcessBudget, math.MaxInt)
	if split < 650 || h.ends != 2 || len(h.sites[0].ends) > 0 {
		t.Errorf("%d connections have ended %d epochs; the light site's: %v", split, h.ends, h.sites[0].ends)
	}
}

func TestOldestOfTheLargestIsFreedFirst(t *testing.T) {
	h := newTestHub(24<<20, 5)
	h.join(4)
	for i, bytes := range []int{1 << 20, 5 << 20, 6 << 20, 7 << 20} {
		h.step(time.Minute)
		h.sites[i].hold(bytes)
	}
	if h.ends != 1 || len(h.sites[1].ends) != 1 {
		t.Errorf("%d epochs have ended; the second site's: %v", h.ends, h.sites[1].ends)
	}
}

func TestDownloadDoesNotEndTheMessagesEpoch(t *testing.T) {
	h := newTestHub(8<<20, 2)
	h.join(1)
	var why error
	h.sites[0].Begin(tunnel.ClassBulk, func(err error) { why = err })
	h.sites[0].Hold(tunnel.ClassBulk, aggregate.Memory{Sent: afterImage})
	if why != ErrReclaimed || h.ends > 0 {
		t.Errorf("the bulk lane has ended with %v, and the other with %v", why, h.sites[0].ends)
	}
}

func TestSiteKeepsTheTablesOfItsHubs(t *testing.T) {
	site := newTestHub(32<<20, 2)
	for _, hub := range site.sites {
		hub.begin()
		hub.hold(12 << 20)
	}
	site.SetMeasured(32 << 20)
	openSplit(&site.ProcessBudget, math.MaxInt)
	site.run(day, time.Hour)
	if site.ends > 0 || site.Status().FreesTables {
		t.Errorf("%d epochs have ended: %+v", site.ends, site.Status())
	}
}

// Unauthenticated clients fill the manual's hub every hour, for eight days.
func TestUnexplainedMemoryLeavesBusySitesAlone(t *testing.T) {
	h := newTestHub(1<<30/10*9, 1000)
	busy := h.sites[:15]
	for _, s := range busy {
		s.want = afterImage
	}
	h.join(990)
	openSplit(&h.ProcessBudget, 4*990)

	for range 8 * 24 {
		h.SetMeasured(1 << 30)
		h.run(2*time.Second, time.Second)
		h.SetMeasured(0)
		h.run(2*time.Second, time.Second) // The busy sites refill their tables.
		h.step(time.Hour)
	}
	isShrunk := func(s *testSite) bool { return s.tables != fullTables }
	if h.ends != maxSuspicions*len(busy) || slices.ContainsFunc(h.sites[:990], isShrunk) {
		t.Errorf("%d epochs of %d busy sites have ended, or tables have shrunk", h.ends, len(busy))
	}
}

func TestUnexplainedMemoryFreesUnusedTables(t *testing.T) {
	const rollouts = 2 * maxSuspicions
	for pause, want := range map[time.Duration]int{unusedTime - 1: maxSuspicions, unusedTime: rollouts} {
		h := newTestHub(1<<30, 1)
		h.join(1)
		h.SetMeasured(1 << 30)
		for range rollouts {
			h.sites[0].hold(afterImage)
			h.step(pause)
		}
		if h.ends != want {
			t.Errorf("with an image every %v, %d epochs have ended, want %d", pause, h.ends, want)
		}
	}
}

// Buffers fill the hub without a call of the budget.
func TestSiteDisplacesTablesWhenItDials(t *testing.T) {
	h := newTestHub(64<<20, 2)
	h.join(1)
	h.sites[0].hold(30 << 20)
	h.Connections().Charge(22 << 20)
	if h.Status().RefusesPeers || h.join(1) != 1 || h.ends != 1 {
		t.Errorf("%d epochs have ended: %+v", h.ends, h.Status())
	}
}

func TestSiteRestoresTheTablesOfItsHub(t *testing.T) {
	site := newTestHub(32<<20, 1)
	hub := site.sites[0]
	hub.begin()
	hub.hold(25 << 20)
	site.run(trialDelay, time.Minute)
	if !slices.Equal(hub.ends, []error{errLargest, errRestored}) || hub.tables != fullTables || site.Status().FreesTables {
		t.Errorf("%v, tables of %d bytes, %+v", hub.ends, hub.tables, site.Status())
	}
}

func TestFailedReturnIsRepeatedLater(t *testing.T) {
	h := newTestHub(16<<20, 2)
	h.join(1)
	s := h.sites[0]
	s.overfill()
	s.overfill()

	for _, wait := range []time.Duration{minShrunkTime, 8 * minShrunkTime} {
		h.SetLimit(16 << 20)
		s.overfill()
		h.SetLimit(1 << 30)
		h.step(wait - 1)
		before := s.tables
		h.step(1)
		if before != fullTables/16 || s.tables != fullTables {
			t.Errorf("after %v, the tables have grown from %d to %d bytes", wait, before, s.tables)
		}
	}
}

// overfill makes a site's tables so large that they are freed, and begins its next epoch.
func (s *testSite) overfill() {
	s.hold(int(admissible(s.hub.limit)))
	s.hub.step(0)
}

func TestOnlyAQuickRefillShrinksTables(t *testing.T) {
	for pause, want := range map[time.Duration]int{refillTime - 1: fullTables / 4, refillTime: fullTables} {
		h := newTestHub(16<<20, 2)
		h.join(1)
		s := h.sites[0]
		s.overfill()
		h.step(pause)
		s.overfill()
		if s.tables != want {
			t.Errorf("after %v, the tables have %d bytes, want %d", pause, s.tables, want)
		}
	}
}

func TestShrunkenTablesReturnByThemselves(t *testing.T) {
	// The smaller hub has no room for the same transfer again, so it waits for the trial.
	for limit, wait := range map[int64]time.Duration{1 << 30: minShrunkTime, 16 << 20: trialDelay} {
		h := newTestHub(16<<20, 2)
		h.join(1)
		s := h.sites[0]
		s.overfill()
		s.overfill()
		h.SetLimit(limit)

		h.step(wait - 1)
		if s.tables == fullTables || !h.Status().FreesTables {
			t.Errorf("before %v: tables of %d bytes, %+v", wait, s.tables, h.Status())
		}
		h.step(1)
		if s.tables != fullTables {
			t.Errorf("after %v: tables of %d bytes", wait, s.tables)
		}
		h.run(30*day, time.Hour)
		if !slices.Equal(s.ends[2:], []error{errRestored}) || h.Status().FreesTables {
			t.Errorf("in the end: %v, %+v", s.ends, h.Status())
		}
	}
}

// Sites keep asking to join a hub that is too small for them. Some need their memory whatever their tables are.
// After the six days of this test, each still has a trial or the end of an exemption about once a week.
func TestHeavySitesSettle(t *testing.T) {
	for _, c := range []struct{ sites, floorKiB, wantKiB, admitted int }{
		{12, 190, 8192, 12}, {125, 190, 8192, 125}, {300, 400, 400, 150}, {125, 700, 700, 97},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			h := newTestHub(1<<27/10*9, c.sites)
			for _, s := range h.sites {
				s.floor = c.floorKiB << 10
				s.want = c.wantKiB << 10
			}
			endsIn := func(d time.Duration) int {
				before := h.ends
				for range d / (5 * time.Minute) {
					h.step(5 * time.Minute)
					h.join(3)
				}
				return h.ends - before
			}

			early := endsIn(2 * day)
			late := endsIn(4 * day)
			s := h.Status()
			if early > 10*int(s.Peers) || late > 0 || int(s.Peers) < c.admitted || s.RefusesPeers != (c.admitted < c.sites) {
				t.Errorf("%d epochs have ended in two days, and %d in the next four: %+v", early, late, s)
			}
		})
	}
}

func TestOnlyNewcomersWaitForAProbation(t *testing.T) {
	h := newTestHub(32<<20, 41)
	h.join(40)
	returning, newcomer := h.sites[0], h.sites[40]
	returning.Finish(tunnel.ClassMessages, aggregate.Memory{})
	h.run(2*reservationTime, reservationTime)
	for _, s := range h.sites[1:40] {
		s.want = probationBytes
		s.hold(probationBytes)
	}
	h.step(0)
	h.step(0) // The sites grow back.
	for _, s := range h.sites {
		s.want = lightSite
	}
	h.step(0)

	h.step(probationTime - 1)
	if newcomer.Admit() || !returning.Admit() || !h.Status().RefusesPeers {
		t.Errorf("during the probation: %+v", h.Status())
	}
	h.step(1)
	if h.Status().RefusesPeers || !newcomer.Admit() {
		t.Errorf("after it: %+v", h.Status())
	}
}

// The exemptions of sites that need their memory end together, and a newcomer dials just after they have been freed.
func TestNewcomerWaitsForSitesThatHaveGrownBackBefore(t *testing.T) {
	h := newTestHub(32<<20, 41)
	h.join(40)
	for _, s := range h.sites[:13] {
		s.shrinks = maxShrinks
		s.hold(probationBytes)
	}
	if h.ends > 0 {
		t.Fatalf("%d epochs have ended during the exemptions, want none", h.ends)
	}

	h.clock += minExemption
	h.Expire(h.clock)
	if h.ends == 0 {
		t.Fatal("no epoch has ended after the exemptions, want some")
	}
	if h.sites[40].Admit() {
		t.Errorf("the newcomer has got the memory that %d sites will take back, want a refusal: %+v", h.ends, h.Status())
	}
}

func TestOnePeerAtATimeGetsAReprieve(t *testing.T) {
	h := newTestHub(4<<20, 2)
	h.join(2)
	first, second := h.sites[0], h.sites[1]
	survives := func(s *testSite) bool {
		before := len(s.ends)
		s.hold(4 << 20)
		h.step(0)
		return len(s.ends) == before
	}

	for i := range maxShrinks + 2 {
		if survives(first) || survives(second) {
			t.Fatalf("a reprieve after only %d epochs", i)
		}
	}
	h.step(reprieveTime - 1)
	if !survives(first) || survives(second) {
		t.Error("the reprieve is not the first peer's alone")
	}
	h.step(1)
	if survives(first) || !survives(second) {
		t.Error("the reprieve has not passed to the second peer")
	}
}

// The alert SheafMemoryShort rests on this counter.
func TestOnlyShrinkingCountsAsAnEndedEpoch(t *testing.T) {
	for pause, want := range map[time.Duration]uint64{refillTime - 1: 1, refillTime: 0} {
		h := newTestHub(16<<20, 2)
		h.join(1)
		s := h.sites[0]
		s.overfill()
		h.step(pause)
		s.overfill()
		h.run(day, time.Hour) // The return to the full size does not count.
		if got := s.Status().Ended; got != want {
			t.Errorf("with a refill after %v, %d epochs count, want %d", pause, got, want)
		}
	}
}
