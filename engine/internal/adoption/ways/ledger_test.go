package ways

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

const sec, minute, hour, day = time.Second, time.Minute, time.Hour, 24 * time.Hour

func address(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }

func clientAt(i int) Client { return Client{Address: address(i), Program: 1} }

// A fate gives the outcome of a device's attempts on each way.
type fate [Direct + 1]Outcome

var (
	healthy      = fate{Used, Used, Used, Used}
	incompatible = fate{NoLogin, NoLogin, Used, Used}
	turnedAway   = fate{NoLogin, NoLogin, NoLogin, Used}
	foreign      = fate{Unfit, Unfit, Used, Used}
	lockedOut    = fate{NoHandshake, NoHandshake, NoHandshake, NoHandshake}
)

// A tunnel joins the ledgers of a site and its hub, as the gateways do.
type tunnel struct {
	now       time.Duration
	site, hub Ledger
}

func newTunnel() *tunnel {
	return &tunnel{now: hour, site: Ledger{Ladder: Site}, hub: Ledger{Ladder: Hub}}
}

// attempt makes one connection, which takes a second.
func (w *tunnel) attempt(client Client, f fate) (_ Way, hasWorked bool) {
	outer := w.site.Choose(w.now, client)
	way := Direct
	if outer.Way != Direct {
		inner := w.hub.Choose(w.now, client)
		way = inner.Way
		w.hub.Report(w.now+sec, inner, way, f[way])
	}
	w.now += sec
	seen := f[way]
	if seen == Refused || seen == Unfit { // A site does not know why.
		seen = NoLogin
	}
	w.site.Report(w.now, outer, outer.Way, seen)
	return way, f[way] >= Unclear
}

// attempts returns a letter for the way of each of n attempts.
func (w *tunnel) attempts(n int, f fate) string {
	var ways strings.Builder
	for range n {
		way, _ := w.attempt(clientAt(1), f)
		ways.WriteByte("SHED"[way])
	}
	return ways.String()
}

// A resident is a device that stays connected, and connects again at once after a reset or a failure.
type resident struct {
	client      Client
	isConnected bool
	way         Way
	since       time.Duration
	resets      []time.Duration
}

// step lets a second pass for a resident.
func (w *tunnel) step(r *resident, f fate) {
	if !r.isConnected {
		r.since = w.now
		r.way, r.isConnected = w.attempt(r.client, f)
		return
	}
	w.now += sec
	ledger := &w.hub
	if r.way == Direct {
		ledger = &w.site
	}
	if r.way != AtSite && w.now >= ledger.ReturnTime(w.now, r.client, r.since) {
		ledger.Return(w.now, r.client)
		r.isConnected, r.resets = false, append(r.resets, w.now)
	}
}

func (w *tunnel) run(length time.Duration, r *resident, f fate) {
	for end := w.now + length; w.now < end; {
		w.step(r, f)
	}
}

func TestSearch(t *testing.T) {
	for name, c := range map[string]struct {
		fate fate
		want string
	}{
		"all ways work":                     {healthy, "SSSSSSSS"},
		"only the site fails":               {fate{NoHandshake, Used, Used, Used}, "SSHHHHHH"},
		"the gateways fail differently":     {fate{NoHandshake, NoLogin, Used, Used}, "SSHEEEEE"},
		"both gateways fail":                {incompatible, "SSHEEEEE"},
		"the hub is turned away":            {turnedAway, "SSHEDDDD"},
		"the broker refuses the copy":       {fate{Refused, Refused, Used, Used}, "SEEEEEEE"},
		"TLS hides that the original works": {fate{Refused, Refused, Unclear, Unclear}, "SEEEEEEE"},
		"the certificate is revoked":        {fate{Refused, Refused, NoLogin, NoLogin}, "SESSDSSS"},
		"the certificate is foreign":        {foreign, "SEEEEEEE"},
		"the broker refuses that too":       {fate{Unfit, Unfit, NoLogin, NoLogin}, "SEESDEEE"},
		"no way works":                      {lockedOut, "SSHEDSSS"},
		"the device gets no byte":           {fate{}, "SSSSSSSS"},
		"the server stops meanwhile":        {fate{NoLogin, Unserved}, "SSHHHH"},
		"the direct path gives no byte":     {fate{NoLogin, NoLogin, NoLogin, Unserved}, "SSHEDSD"},
		"TLS hides a refusal":               {fate{NoLogin, NoLogin, Unclear, Unclear}, "SSHESDSS"},
		"TLS hides a success":               {fate{NoHandshake, NoHandshake, Unclear, Unclear}, "SSHEEEEE"},
		"TLS hides every short visit":       {fate{Unclear, Unclear, Unclear, Unclear}, "SSSSSSSS"},
		"the server stops at the login":     {fate{NoLogin, NoLogin, NoLogin, NoLogin}, "SSHEDSSS"},
	} {
		if got := newTunnel().attempts(len(c.want), c.fate); got != c.want {
			t.Errorf("%s: the device takes %s, want %s", name, got, c.want)
		}
	}
}

// The site goes on counting after an outage, so the hub must go on with its search.
func TestOutageDoesNotEndTheHubsSearch(t *testing.T) {
	const want = "SSHEEE"
	for before := range len(want) {
		w := newTunnel()
		got := w.attempts(before, incompatible)
		w.attempts(3, fate{})
		got += w.attempts(len(want)-before, incompatible)
		if got != want {
			t.Errorf("with an outage after %d attempts, the device takes %s, want %s", before, got, want)
		}
	}
}

func TestSearchGivesUpAWayWithoutAnyByte(t *testing.T) {
	for silence, want := range map[time.Duration]string{Hub.SearchTimeout - 1: "HH", Hub.SearchTimeout: "HS"} {
		w := newTunnel()
		w.attempts(Hub.FailureLimit, incompatible)
		w.now += silence - sec // The next attempt takes the last second.
		if got := w.attempts(2, fate{}); got != want {
			t.Errorf("after %v, the device takes %s, want %s", silence, got, want)
		}
	}
}

// A device that has backed off would need many minutes for all the attempts of a trial.
func TestTrialAfterAnOutageCostsOneAttempt(t *testing.T) {
	for _, lost := range []Outcome{Unserved, CutOff} {
		for hasRecovered, want := range map[bool]int{false: 1, true: Site.TrialFailureLimit} {
			w := newTunnel()
			w.attempts(Site.FailureLimit+1, turnedAway)
			w.attempts(1, fate{Direct: lost})
			if hasRecovered {
				w.attempts(1, turnedAway)
			}
			w.now += FirstPause
			if got := w.attempts(Site.TrialFailureLimit+1, turnedAway); strings.IndexByte(got, 'D') != want {
				t.Errorf("after the outcome %d, the device takes %s, want the direct path after %d attempts", lost, got, want)
			}
		}
	}
}

func TestSuccessForgivesAFailure(t *testing.T) {
	w := newTunnel()
	for range 10 {
		if got := w.attempts(1, lockedOut) + w.attempts(1, healthy); got != "SS" {
			t.Fatalf("the device takes %s", got)
		}
	}
}

func TestSimultaneousAttemptsCountOnce(t *testing.T) {
	l := Ledger{Ladder: Hub}
	a := l.Choose(hour, clientAt(1))
	for range 10 {
		l.Report(hour+sec, a, AtSite, NoHandshake)
	}
	if got := l.Choose(hour+minute, clientAt(1)).Way; got != AtSite {
		t.Errorf("the next attempt takes way %d", got)
	}
}

func TestOneDeviceDecidesForNoOther(t *testing.T) {
	w := newTunnel()
	for i := range 200 {
		for range 5 {
			w.attempt(clientAt(2+i), turnedAway)
		}
	}
	if got := w.attempts(1, healthy); got != "S" {
		t.Errorf("a healthy device takes %s", got)
	}
}

func TestSearchSkipsTheWaysThatAnObstacleHasJoined(t *testing.T) {
	l, now := Ledger{Ladder: Hub}, hour
	for _, want := range []Way{AtSite, AtSite, Encrypted, AtSite} {
		a := l.Choose(now, clientAt(1))
		if a.Way != want {
			t.Fatalf("the attempt takes way %d, want %d", a.Way, want)
		}
		now += sec
		l.Report(now, a, max(a.Way, AtHub), NoLogin)
	}
}

func TestDeviceThatCannotUseACheaperWayIsRarelyDisturbed(t *testing.T) {
	for f, want := range map[fate]Way{incompatible: Encrypted, turnedAway: Direct} {
		w, r := newTunnel(), &resident{client: clientAt(1)}
		for i, resets := range []int{4, 1, 1} {
			r.resets = nil
			w.run(day, r, f)
			if len(r.resets) != resets || r.way != want {
				t.Errorf("on day %d it is reset at %v, and takes way %d; want %d resets and way %d", i+1, r.resets, r.way, resets, want)
			}
		}
	}
}

func TestForeignCertificateIsTriedOnceADay(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	w.run(2*day+hour, r, foreign)
	if len(r.resets) != 2 || r.resets[0] < hour+day || r.way != Encrypted {
		t.Errorf("it takes way %d after the resets at %v", r.way, r.resets)
	}
}

func TestCorrectedCertificateSoonSavesAgain(t *testing.T) {
	for _, fault := range []fate{{Unfit, Unfit, NoLogin, NoLogin}, {Refused, Refused, NoLogin, NoLogin}, {Refused, Refused, Used, Used}} {
		w, r := newTunnel(), &resident{client: clientAt(1)}
		w.run(minute, r, fault)
		w.run(10*minute, r, healthy)
		if r.way != AtSite {
			t.Errorf("after %v, it takes way %d", fault, r.way)
		}
	}
}

// Another device at the same address may have been judged while the attempt was under way.
func TestUnfitCountsAlthoughItIsLate(t *testing.T) {
	l, client := Ledger{Ladder: Hub}, clientAt(1)
	first, second := l.Choose(hour, client), l.Choose(hour, client)
	l.Report(hour+sec, first, AtSite, NoLogin)
	l.Report(hour+2*sec, second, AtSite, Unfit)
	if next := l.Choose(hour+3*sec, client); next.Way != Encrypted || next.Failure != Unfit {
		t.Errorf("the next attempt is %+v", next)
	}
}

func TestSuccessClearsThePauses(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	w.run(hour, r, incompatible)
	w.run(hour, r, healthy)
	r.isConnected = false
	w.run(minute, r, incompatible)
	w.run(FirstPause, r, healthy)
	if r.way != AtSite {
		t.Errorf("it takes way %d after the resets at %v", r.way, r.resets)
	}
}

// After any passing fault, each kind of device is back on its cheapest way within ten minutes.
func TestRecovery(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		own := []fate{healthy, {NoHandshake, Used, Used, Used}, incompatible, turnedAway}[random.IntN(4)]
		fault := own
		for way := range random.IntN(len(fault)) + 1 {
			fault[way] = min(own[way], Outcome(random.IntN(int(NoLogin)+1)))
		}
		w, r := newTunnel(), &resident{client: clientAt(1)}
		before, length := time.Duration(random.IntN(7200))*sec, time.Duration(random.IntN(240))*sec
		w.run(before, r, own)
		r.isConnected = false
		w.run(length, r, fault)
		w.run(10*minute, r, own)
		for i := 0; !r.isConnected && i < 10; i++ { // A trial may be under way.
			w.step(r, own)
		}
		if want := Way(slices.Index(own[:], Used)); !r.isConnected || r.way != want {
			t.Fatalf("with %v, and %v for %v after %v, it takes way %d, want %d", own, fault, length, before, r.way, want)
		}
	}
}

func TestFlappingTunnelIsLeftAlone(t *testing.T) {
	l, client, now := Ledger{Ladder: Site}, clientAt(1), hour
	for _, c := range []struct{ uptime, want time.Duration }{
		{relapseTime - 1, hour}, {minute, 8 * hour}, {minute, day}, {minute, day}, {relapseTime, FirstPause},
	} {
		l.Return(now, client)
		l.Report(now+sec, l.Choose(now, client), Encrypted, Used)
		now += c.uptime
		l.Divert(now, client, true)
		if got := l.ReturnTime(now, client, now) - now; got != c.want {
			t.Errorf("after %v in the tunnel, it is left alone for %v, want %v", c.uptime, got, c.want)
		}
		now += c.want
	}
}

func TestOneDeviceTriesFirst(t *testing.T) {
	for outcome, want := range map[Outcome]int{Used: 2, NoLogin: 1} {
		l, now := Ledger{Ladder: Site}, hour+FirstPause
		// resetDue resets the given devices if they are due, and counts them.
		resetDue := func(devices ...int) (n int) {
			for _, i := range devices {
				if now >= l.ReturnTime(now, clientAt(i), hour) {
					l.Return(now, clientAt(i))
					n++
				}
			}
			return n
		}
		for i := range 3 {
			l.Displace(hour, clientAt(i))
		}
		first := resetDue(0, 1, 2)
		for range Site.TrialFailureLimit {
			now += sec
			l.Report(now, l.Choose(now, clientAt(0)), Encrypted, outcome)
		}
		if next := resetDue(1, 2); first != 1 || next != want {
			t.Errorf("with outcome %d, %d go first and %d next, want 1 and %d", outcome, first, next, want)
		}
	}
}

func TestBlameSpreadsWithTheSecondDevice(t *testing.T) {
	l := Ledger{Ladder: Site}
	l.NotePathFailure(hour, address(1), hour-sec)
	if !l.Avoids(hour, address(1)) || l.Avoids(hour, address(0)) {
		t.Error("the first failure does not apply to exactly its own device")
	}
	for i := range 10 {
		l.NotePathFailure(hour, address(i), hour-sec)
	}
	if !l.Avoids(hour+minAvoidance-1, address(20)) || l.Avoids(hour+minAvoidance, address(20)) {
		t.Errorf("simultaneous failures do not count as one for all: %+v", l.streak)
	}
}

func TestRepeatedBlameOfOneDeviceDoesNotSpread(t *testing.T) {
	l := Ledger{Ladder: Site}
	l.NotePathFailure(hour, address(1), hour-sec)
	l.NotePathFailure(2*hour, address(1), 2*hour-sec)
	if failures, _ := l.PathFailures(); failures != 2 || l.Avoids(2*hour, address(0)) {
		t.Errorf("the streak is %+v", l.streak)
	}
}

func TestAttemptFromBeforeHurryDoesNotCount(t *testing.T) {
	l := Ledger{Ladder: Hub}
	a := l.Choose(hour, clientAt(1))
	l.Hurry(hour + sec)
	l.Report(hour+2*sec, a, AtSite, Unfit)
	if next := l.Choose(hour+3*sec, clientAt(1)); next.Way != AtSite {
		t.Errorf("the next attempt is %+v", next)
	}
}

func TestHurry(t *testing.T) {
	w, r := newTunnel(), &resident{client: clientAt(1)}
	w.run(day, r, incompatible)
	w.hub.Hurry(w.now)
	w.run(2*sec, r, healthy)
	if !r.isConnected || r.way != AtSite {
		t.Errorf("it takes way %d", r.way)
	}
}

func TestLockouts(t *testing.T) {
	w := newTunnel()
	w.attempts(3, lockedOut)
	early := w.hub.Lockouts(w.now, minute)
	w.attempts(1, lockedOut)
	all, late := w.hub.Lockouts(w.now+minute-1, minute), w.hub.Lockouts(w.now+minute, minute)
	w.attempts(1, healthy)
	w.site.Hurry(w.now)
	w.attempts(1, healthy)
	want := []Lockout{{Client: address(1), Failure: NoHandshake, Age: minute - 1}}
	if after := w.hub.Lockouts(w.now, minute); len(early)+len(late)+len(after) > 0 || !slices.Equal(all, want) {
		t.Errorf("the lockouts are %v, then %v, then %v, and %v after a success", early, all, late, after)
	}
}

func TestStuckDeviceSearchesEverMoreRarely(t *testing.T) {
	w := newTunnel()
	if n := strings.Count(w.attempts(int(day/sec), lockedOut), "D"); n != 30 {
		t.Errorf("it has tried the direct path %d times in a day", n)
	}
}

// The server has been down for so long that a second search has begun, and the device then stays away for a while.
func TestStaleSearchIsDroppedOnce(t *testing.T) {
	for away, want := range map[time.Duration][]Way{
		FirstPause - 1: {AtHub, Encrypted, AtSite},
		FirstPause:     {AtSite, AtHub, Encrypted},
	} {
		l, now := Ledger{Ladder: Hub}, hour
		failAfter := func(pause time.Duration) Way {
			now += pause
			a := l.Choose(now, clientAt(1))
			l.Report(now, a, a.Way, NoLogin)
			return a.Way
		}
		for range hubSearch {
			failAfter(sec)
		}
		failAfter(minBackoff)
		for i, way := range want {
			if got := failAfter(away); got != way {
				t.Errorf("with pauses of %v, attempt %d takes way %d, want %d", away, i, got, way)
			}
		}
	}
}

func TestDevicesAreBounded(t *testing.T) {
	l := Ledger{Ladder: Site}
	for i := range MaxDevices + 1 {
		l.Displace(hour, clientAt(i))
	}
	if l.Choose(hour, clientAt(MaxDevices-1)).Way != Direct || l.Choose(hour, clientAt(MaxDevices)).Way == Direct {
		t.Errorf("%d devices are remembered", l.devices.count)
	}
	l.Displace(day, clientAt(MaxDevices))
	if l.devices.count != 1 {
		t.Errorf("%d devices are remembered a day later", l.devices.count)
	}
}

// A device opens two connections at once, and abandons one of them. The other one works, so the failures are not in a row.
func TestSuccessBesideAFailureEndsTheRow(t *testing.T) {
	for _, taken := range []Way{AtSite, AtHub} { // In packet mode, the TLS ends at the hub whatever the ledger has chosen.
		w, client := newTunnel(), clientAt(1)
		for round := range 2 * Hub.FailureLimit {
			abandoned, used := w.hub.Choose(w.now, client), w.hub.Choose(w.now, client)
			w.hub.Report(w.now+sec, abandoned, taken, NoHandshake)
			if next := w.hub.Choose(w.now+sec, client); next.Way != Hub.First {
				t.Fatalf("after round %d on way %v, the device takes way %v", round, taken, next.Way)
			}
			w.hub.Report(w.now+2*sec, used, taken, Used)
			w.now += 10 * time.Minute
		}
	}
}

// Both programs look the same. The broken one retries so often that it makes all attempts of a search.
func TestOddProgramGetsInBesideABrokenTwin(t *testing.T) {
	const brokenEvery, oddEvery = 3 * sec, 2 * minute
	for name, broken := range map[string]fate{
		"it distrusts the CA":     lockedOut,
		"it only checks the port": {Unused, Unused, Unused, Unused},
		"its password is wrong":   {Denied, Denied, Unclear, Unclear},
	} {
		w, hasWorked := newTunnel(), false
		for end := w.now + 15*minute; !hasWorked && w.now < end; {
			for next := w.now + oddEvery; w.now < next; w.now += brokenEvery {
				w.attempt(clientAt(1), broken)
			}
			_, hasWorked = w.attempt(clientAt(1), incompatible)
		}
		if !hasWorked {
			t.Errorf("%s: the other program does not get in", name)
		}
	}
}

// If the server refuses everybody, a hold would leave many devices on the last way once the server has recovered.
func TestRepeatedSearchHoldsTheLastWayOnlyForABrokenProgram(t *testing.T) {
	for _, c := range []struct {
		outcome Outcome
		after   time.Duration
		want    Way
	}{
		{NoHandshake, minBackoff - 1, Encrypted}, {NoHandshake, minBackoff, AtSite}, {NoLogin, sec, AtSite},
	} {
		l, now := Ledger{Ladder: Hub}, hour
		for _, pause := range []time.Duration{sec, sec, sec, sec, minBackoff, sec, c.after} {
			now += pause
			a := l.Choose(now, clientAt(1))
			l.Report(now, a, a.Way, c.outcome)
		}
		if got := l.Choose(now, clientAt(1)).Way; got != c.want {
			t.Errorf("after outcome %d and %v on the last way, the device takes way %d, want %d", c.outcome, c.after, got, c.want)
		}
		if all := l.Lockouts(now, sec); len(all) != 1 {
			t.Errorf("after outcome %d and %v on the last way, the lockouts are %v", c.outcome, c.after, all)
		}
	}
}
