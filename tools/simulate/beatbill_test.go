//go:build linux

package simulate

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/engine/split/beat"
	"sheaf/internal/testbed/sites"
)

// These tests measure what the keepalives of beatlibrary_test.go cost, on the link of a metered site.

// A beatSite is a case of keepalives without faults, with the period in which its bytes are counted.
type beatSite struct {
	*beatCase
	counted span
	// letsBeatsCross keeps both gateways from repeating any beat.
	letsBeatsCross bool
}

// newBeatSite returns a site whose clients connect at different phases of their interval. It is counted for at least
// five minutes and ten intervals, after a warm-up in which the gateways have seen even the rarest beats twice.
func newBeatSite(l *library, clients int, interval time.Duration) beatSite {
	from := firstSession + interval + max(minute, 4*interval, 2*l.timers(interval)[serverRole].beats[webSocketLayer].every+10*sec)
	s := beatSite{
		beatCase: &beatCase{Link: newLink(sites.RTT, 10e6), Carriers: []string{"quic", "tls"}, Metered: true},
		counted:  span{from, from + max(5*minute, 10*interval)},
	}
	for i := range clients {
		phase := interval * time.Duration(i*618%1000) / 1000
		s.Clients = append(s.Clients, beatClient{Library: l.name, Interval: interval, Begin: firstSession + phase, End: s.counted.to + sec})
	}
	return s
}

// newIdleSite returns a site with clients at their library's default interval, of which one gets a command each minute.
func newIdleSite(l *library, clients int) beatSite {
	s := newBeatSite(l, clients, l.interval)
	for i := range s.Clients {
		first := 30*sec + time.Duration(i)*minute
		s.Clients[i].Traffic[serverRole] = beatTraffic{First: first, Every: time.Duration(clients) * minute, Until: never}
	}
	return s
}

// A beatBill is what a site pays, in MB a month.
type beatBill struct {
	link float64
	// shown is what the site and the hub show as the bytes without sheaf.
	shown [2]float64
}

// bill runs the site, and fails the test if a client is disconnected.
func (b beatSite) bill(t *testing.T, s *simulator, way way) (bill beatBill) {
	t.Helper()
	c := *b.beatCase
	c.Seed = number(t, "SEED", 0)
	run := newBeatTrial(t, &c)
	add := func(w *world, sign float64) {
		monthly := func(bytes float64) float64 { return sign * sites.Monthly(bytes, b.counted.to-b.counted.from) }
		bill.link += monthly(float64(read(w, &w.offered)))
		for i, site := range w.gateways() {
			peer := site.status()
			bill.shown[i] += monthly(float64(peer.Sent.Bytes + peer.Received.Bytes))
		}
	}
	run.observe = func(w *world) {
		if b.letsBeatsCross {
			b.stopRepeats(w)
		}
		w.sleepUntil(b.counted.from)
		add(w, -1)
		w.sleepUntil(b.counted.to)
		add(w, 1)
	}

	p := run.splitPlan()
	if way == plainWay {
		p = run.plainPlan()
	}
	s.judge(t, run, p, replayOf(t))
	return bill
}

// A nonRepeater is a gateway that can repeat no beats.
type nonRepeater struct{ beat.Gateway }

func (nonRepeater) Heartbeat() time.Duration { return 0 }

// stopRepeats waits until all clients have connected, and then lets all their beats cross. No key does that.
func (b beatSite) stopRepeats(w *world) {
	last := slices.MaxFunc(b.Clients, func(a, b beatClient) int { return cmp.Compare(a.Begin, b.Begin) })
	w.sleepUntil(last.Begin + 3*sec)
	for _, site := range w.gateways() {
		for _, p := range peersOf(site.running()) {
			split := field(p, "Split")
			mu := field(split, "mu").Interface().(sync.Locker)
			mu.Lock()
			for _, c := range field(split, "conns").Elem().Seq2() {
				gateway := field(field(field(field(c, "core"), "beats"), "conn"), "gateway").Interface().(*beat.Gateway)
				*gateway = nonRepeater{*gateway}
			}
			mu.Unlock()
		}
	}
}

// sweep returns the cases of a wide sweep that a test runs: every nth, or with -short the first. SWEEP=1 selects all.
func sweep[Case any](n int, cases []Case) (selected []Case) {
	for i, c := range cases {
		if i == 0 || i%n == 0 && !testing.Short() || os.Getenv("SWEEP") != "" {
			selected = append(selected, c)
		}
	}
	return selected
}

// beatLoads are the loads of TestBeatsCostNoMoreThanBefore. Their times are shares of the clients' interval.
var beatLoads = []struct {
	name    string
	clients int
	traffic func(interval time.Duration) [2]beatTraffic
}{
	{"one", 1, nil},
	{"two", 2, nil},
	{"three", 3, nil},
	{"one-sending", 1, steadyTraffic(clientRole, 40, false)},
	{"three-sending", 3, steadyTraffic(clientRole, 40, false)},
	{"one-confirmed", 1, steadyTraffic(clientRole, 70, true)},
	{"one-receiving", 1, steadyTraffic(serverRole, 40, false)},
	{"one-slow", 1, steadyTraffic(clientRole, 130, false)},
	{"two-slow", 2, steadyTraffic(clientRole, 250, true)},
	{"two-bursts", 2, func(interval time.Duration) [2]beatTraffic {
		return [2]beatTraffic{clientRole: {Every: 7 * interval / 2, Burst: 10, Until: never}}
	}},
	{"three-irregular", 3, func(interval time.Duration) [2]beatTraffic {
		t := beatTraffic{Every: 3 * interval / 2, IsIrregular: true, Until: never}
		return [2]beatTraffic{t, t}
	}},
}

// steadyTraffic returns the messages of a host that sends at a percentage of the interval of its beats.
func steadyTraffic(from role, percent time.Duration, isConfirmed bool) func(time.Duration) [2]beatTraffic {
	return func(interval time.Duration) (traffic [2]beatTraffic) {
		traffic[from] = beatTraffic{First: interval / 7, Every: interval * percent / 100, IsConfirmed: isConfirmed, Until: never}
		return traffic
	}
}

// A site pays no more with repeated beats than with gateways that let them all cross. The tolerance is about one packet
// in the bill of a site whose beats are rare.
func TestBeatsCostNoMoreThanBefore(t *testing.T) {
	const tolerance = 1.03
	type namedSite struct {
		name string
		beatSite
	}
	var all []namedSite
	for _, l := range libraries {
		for _, interval := range []time.Duration{5 * sec, 15 * sec, 30 * sec, 45 * sec, minute, 90 * sec, 2 * minute, 5 * minute} {
			for _, load := range beatLoads {
				site := newBeatSite(l, load.clients, interval)
				for i := range site.Clients {
					if load.traffic != nil {
						site.Clients[i].Traffic = load.traffic(interval)
					}
				}
				all = append(all, namedSite{fmt.Sprint(l.name, "/", interval, "/", load.name), site})
			}
		}
	}
	s := newSimulator(t)
	for _, site := range sweep(59, all) {
		t.Run(site.name, func(t *testing.T) {
			crossing := site.beatSite
			crossing.letsBeatsCross = true
			before := crossing.bill(t, s, splitWay).link
			atMost(t, "MB a month", site.bill(t, s, splitWay).link, before*tolerance)
		})
	}
}

// idleLimit is the most MB a month that 30 idle clients may cost.
const idleLimit = 25

func TestIdleClientsOfEachProtocol(t *testing.T) {
	s := newSimulator(t)
	for _, l := range sweep(4, savingLibraries()) {
		t.Run(l.name, func(t *testing.T) {
			atMost(t, "MB a month", newIdleSite(l, 30).bill(t, s, splitWay).link, idleLimit)
		})
	}
}

// savingLibraries returns the libraries whose beats stay off the link, beginning with those that have the rarest.
func savingLibraries() (all []*library) {
	for _, l := range libraries {
		if l.name != pythonWebSockets {
			all = append([]*library{l}, all...)
		}
	}
	return all
}

// The beats also stay off the link if the site terminates the clients' TLS, and over the TCP transport.
func TestIdleClientsInOtherSetUps(t *testing.T) {
	s := newSimulator(t)
	for _, setUp := range []struct {
		name   string
		change func(*beatCase)
		limit  float64
	}{
		{"adopted-tls", func(c *beatCase) { c.AdoptsTLS = true }, idleLimit},
		// TCP and TLS make each packet larger, and add an ACK to most.
		{"tcp-transport", func(c *beatCase) { c.Carriers = []string{"tls"} }, 40},
	} {
		for _, l := range sweep(5, savingLibraries()) {
			t.Run(setUp.name+"/"+l.name, func(t *testing.T) {
				site := newIdleSite(l, 8)
				setUp.change(site.beatCase)
				atMost(t, "MB a month", site.bill(t, s, splitWay).link, setUp.limit)
			})
		}
	}
}

// Both gateways count the beats that stay off the link in their bytes without sheaf.
func TestWithoutSheafCountsBeats(t *testing.T) {
	s := newSimulator(t)
	for _, l := range sweep(2, savingLibraries()) {
		t.Run(l.name, func(t *testing.T) {
			site := newIdleSite(l, 5)
			plain := site.bill(t, s, plainWay).link
			for i, shown := range site.bill(t, s, splitWay).shown {
				t.Logf("the %s shows %.1f MB a month, and a plain run takes %.1f", siteNames[i], shown, plain)
				atMost(t, "error at the "+siteNames[i], math.Abs(shown/plain-1), estimateTolerance)
			}
		})
	}
}

// The hosts notice a cut link at most 1.5 heartbeats and one of their own intervals later than without sheaf, so a
// short split.heartbeat shortens that time.
func TestShortHeartbeatRevealsACutLinkSooner(t *testing.T) {
	const interval, short = 5 * sec, 10 * sec
	s := newSimulator(t)
	for _, l := range sweep(2, savingLibraries()) {
		t.Run(l.name, func(t *testing.T) {
			site := newBeatSite(l, 2, interval)
			cut := faultSpec{Kind: "blackout", At: 100 * sec, Length: 10 * minute}
			site.Faults = []faultSpec{cut}
			// noticing returns how long it takes until a host of each connection has given up.
			noticing := func(run *beatTrial) (longest time.Duration) {
				for _, c := range run.conns {
					failed := c.firstFailure()
					if failed == nil || failed.endedAt < cut.At {
						t.Fatalf("%v has not failed during the cut", c)
					}
					longest = max(longest, failed.endedAt-cut.At)
				}
				return longest
			}

			usual := s.checkBeats(t, site.beatCase, replayOf(t))
			plain := noticing(usual.plain)
			atMost(t, "seconds with the default heartbeat", noticing(usual).Seconds(), (plain + heartbeat*3/2 + interval).Seconds())
			site.Heartbeat = short
			sooner := noticing(s.checkBeats(t, site.beatCase, replayOf(t)))
			atMost(t, "seconds with a short heartbeat", sooner.Seconds(), (plain + short*3/2 + interval).Seconds())
			if sooner >= noticing(usual) {
				missTarget(t, "the cut is noticed after %v with a short heartbeat, and after %v with the default", sooner, noticing(usual))
			}
		})
	}
}
