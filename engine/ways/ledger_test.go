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
	return &tunnel{now: hour, site: Ledger{Policy: Site}, hub: Ledger{Policy: Hub}}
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

// A series lists the ways of successive attempts.
type series []Way

func (s series) String() string {
	var names []string
	for _, way := range s {
		names = append(names, [...]string{AtSite: "site", AtHub: "hub", Encrypted: "encrypted", Direct: "direct"}[way])
	}
	return strings.Join(names, " ")
}

// attempts makes n attempts, and returns their ways.
func (w *tunnel) attempts(n int, f fate) (ways series) {
	for range n {
		way, _ := w.attempt(clientAt(1), f)
		ways = append(ways, way)
	}
	return ways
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
	if r.way != AtSite && w.now >= ledger.ReturnTime(r.client, r.since) {
		ledger.Return(w.now, r.client)
		r.isConnected, r.resets = false, append(r.resets, w.now)
	}
}

func (w *tunnel) run(length time.Duration, r *resident, f fate) {
	for end := w.now + length; w.now < end; {
		w.step(r, f)
	}
}

func TestAttemptsInARow(t *testing.T) {
	for name, c := range map[string]struct {
		fate fate
		want string
	}{
		"all ways work":                     {healthy, "site site site site site site site site"},
		"the gateways fail":                 {incompatible, "site site encrypted encrypted encrypted encrypted encrypted encrypted"},
		"the device rejects the gateways":   {fate{Unused, Unused, Used, Used}, "site site encrypted encrypted encrypted encrypted encrypted encrypted"},
		"the hub is turned away":            {turnedAway, "site site encrypted direct direct direct direct direct"},
		"the hub's password is refused":     {deniedAtHub, "site site encrypted direct direct direct direct direct"},
		"the broker refuses the copy":       {fate{Refused, Refused, Used, Used}, "site encrypted encrypted encrypted encrypted encrypted encrypted encrypted"},
		"TLS hides that the original works": {fate{Refused, Refused, Unclear, Unclear}, "site encrypted encrypted direct direct direct direct direct"},
		"the certificate is revoked":        {fate{Refused, Refused, NoLogin, NoLogin}, "site encrypted site direct encrypted site encrypted direct"},
		"the certificate is foreign":        {foreign, "site encrypted encrypted encrypted encrypted encrypted encrypted encrypted"},
		"the device's own fault":            {lockedOut, "site site encrypted direct site site site site"},
		"the server stops at the login":     {fate{NoLogin, NoLogin, NoLogin, NoLogin}, "site site encrypted direct site site encrypted direct"},
		"the device gets no byte":           {fate{}, "site site site site site site site site"},
		"the server stops meanwhile":        {fate{NoLogin}, "site site encrypted encrypted encrypted encrypted"},
		"TLS hides every outcome":           {fate{NoLogin, NoLogin, Unclear, Unclear}, "site site encrypted direct direct direct direct direct"},
	} {
		if got := newTunnel().attempts(len(strings.Fields(c.want)), c.fate); got.String() != c.want {
			t.Errorf("%s: the device takes %s, want %s", name, got, c.want)
		}
	}
}

// The outcomes on the other ways are drawn for each attempt, and so are the pauses between the attempts.
func TestDeviceThatWorksDirectlyLosesAtMostThreeAttemptsInARow(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() Outcome { return NoHandshake + Outcome(random.IntN(int(Used))) }
	for range 200 {
		w, lost := newTunnel(), 0
		for range 200 {
			w.now += []time.Duration{0, sec, minute, hour}[random.IntN(4)]
			f := fate{draw(), draw(), draw(), Used}
			way, _ := w.attempt(clientAt(1), f)
			lost++
			if f[way] == Used {
				lost = 0
			}
			if lost > 3 {
				t.Fatalf("the device has lost %d attempts in a row", lost)
			}
		}
	}
}

func TestOutageChangesNoBreaker(t *testing.T) {
	const want, length = "site site encrypted direct direct direct", 6
	for before := range length {
		w := newTunnel()
		got := w.attempts(before, turnedAway)
		w.attempts(3, fate{})
		got = append(got, w.attempts(length-before, turnedAway)...)
		if got.String() != want {
			t.Errorf("with an outage after %d attempts, the device takes %s, want %s", before, got, want)
		}
	}
}

func TestDeviceThatRarelyConnectsGetsItsTurnOnTheFallback(t *testing.T) {
	for away, want := range map[time.Duration]string{longestPause - 1: "encrypted", longestPause: "site"} {
		w := newTunnel()
		w.attempts(Hub.Limit, incompatible)
		w.now += away
		if got := w.attempts(1, incompatible); got.String() != want {
			t.Errorf("after %v, the device takes %s, want %s", away, got, want)
		}
	}
}

func TestFallbackThatHasWorkedOutlastsOneFailure(t *testing.T) {
	w := newTunnel()
	w.attempts(Hub.Limit+1, incompatible)
	if got := w.attempts(3, fate{NoLogin, NoLogin, NoLogin}); got.String() != "encrypted encrypted site" {
		t.Errorf("the device takes %s", got)
	}
}

func TestSuccessForgivesFailuresThatAreFarApart(t *testing.T) {
	for interval, want := range map[time.Duration]string{FirstPause: "site site site site site site site site site site", FirstPause - 1: "site site site site site site site encrypted encrypted encrypted"} {
		w, got := newTunnel(), series{}
		for range 5 {
			next := w.now + interval
			got = slices.Concat(got, w.attempts(1, incompatible), w.attempts(1, healthy))
			w.now = next
		}
		if got.String() != want {
			t.Errorf("with a failure every %v, the device takes %s, want %s", interval, got, want)
		}
	}
}

func TestSimultaneousAttemptsCountOnce(t *testing.T) {
	l := Ledger{Policy: Hub}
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
	if got := w.attempts(1, healthy); got.String() != "site" {
		t.Errorf("a healthy device takes %s", got)
	}
}

func TestDeviceThatCannotUseACheaperWayIsRarelyDisturbed(t *testing.T) {
	for f, want := range map[fate]Way{incompatible: Encrypted, foreign: Encrypted, turnedAway: Direct} {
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
	l, client := Ledger{Policy: Hub}, clientAt(1)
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
		own := []fate{healthy, incompatible, turnedAway}[random.IntN(3)]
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
	l, client, now := Ledger{Policy: Site}, clientAt(1), hour
	for _, c := range []struct{ uptime, want time.Duration }{
		{relapseTime - 1, hour}, {minute, 8 * hour}, {minute, day}, {minute, day}, {relapseTime, FirstPause},
	} {
		l.Return(now, client)
		l.Report(now+sec, l.Choose(now, client), Encrypted, Used)
		now += c.uptime
		l.Divert(now, client, true)
		if got := l.ReturnTime(client, now) - now; got != c.want {
			t.Errorf("after %v in the tunnel, it is left alone for %v, want %v", c.uptime, got, c.want)
		}
		now += c.want
	}
}

func TestBlameSpreadsWithTheSecondDevice(t *testing.T) {
	l := Ledger{Policy: Site}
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
	l := Ledger{Policy: Site}
	l.NotePathFailure(hour, address(1), hour-sec)
	l.NotePathFailure(2*hour, address(1), 2*hour-sec)
	if failures, _ := l.PathFailures(); failures != 2 || l.Avoids(2*hour, address(0)) {
		t.Errorf("the streak is %+v", l.streak)
	}
}

func TestAttemptFromBeforeHurryDoesNotCount(t *testing.T) {
	l := Ledger{Policy: Hub}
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
	w.attempts(Hub.Limit, lockedOut)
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

func TestOwnFaultIsExcusedForAWhile(t *testing.T) {
	for after, want := range map[time.Duration]Way{FirstPause - 1: AtSite, FirstPause: Encrypted} {
		w := newTunnel()
		w.attempts(Hub.Limit+1, lockedOut)
		for now := w.now + after - 1; now <= w.now+after; now++ {
			w.hub.Report(now+1, w.hub.Choose(now+1, clientAt(1)), AtSite, NoHandshake)
		}
		if got := w.hub.Choose(w.now+after+1, clientAt(1)).Way; got != want {
			t.Errorf("after %v, the device takes way %d, want %d", after, got, want)
		}
	}
}

func TestDevicesAreBounded(t *testing.T) {
	l := Ledger{Policy: Site}
	for i := range MaxDevices + 1 {
		l.Displace(hour, clientAt(i))
	}
	if l.Choose(hour, clientAt(MaxDevices-1)).Way != Direct || l.Choose(hour, clientAt(MaxDevices)).Way == Direct {
		t.Errorf("%d devices are remembered", l.breakers.count)
	}
	l.Displace(day, clientAt(MaxDevices))
	if l.breakers.count != 1 {
		t.Errorf("%d devices are remembered a day later", l.breakers.count)
	}
}

// A device opens two connections at once, and abandons one of them. The other one works, so the failures are not in a row.
func TestSuccessBesideAFailureEndsTheRow(t *testing.T) {
	for _, taken := range []Way{AtSite, AtHub} { // In packet mode, the TLS ends at the hub whatever the ledger has chosen.
		w, client := newTunnel(), clientAt(1)
		for round := range 2 * Hub.Limit {
			abandoned, used := w.hub.Choose(w.now, client), w.hub.Choose(w.now, client)
			w.hub.Report(w.now+sec, abandoned, taken, NoHandshake)
			if next := w.hub.Choose(w.now+sec, client); next.Way != Hub.Cheap {
				t.Fatalf("after round %d on way %v, the device takes way %v", round, taken, next.Way)
			}
			w.hub.Report(w.now+2*sec, used, taken, Used)
			w.now += 10 * time.Minute
		}
	}
}
