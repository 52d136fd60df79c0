//go:build linux

package simulate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// disturbedByRestart is the promise about planned restarts, beside those of safety and recovery.
const disturbedByRestart promise = "a planned restart disturbs a session that works without sheaf"

// TestPlannedRestarts gives the hosts of TestDifferential's families planned restarts in place of their faults.
func TestPlannedRestarts(t *testing.T) {
	t.Run("fleet", func(t *testing.T) {
		runSeeds(t, 30, withRestarts(generate), keptRestarts, (*simulator).checkRestarts)
	})
	t.Run("adopted-fleet", func(t *testing.T) {
		runSeeds(t, 30, withRestarts(generateAdoptedFleet), keptRestarts, (*simulator).checkRestarts)
	})
	t.Run("keepalives", func(t *testing.T) { runSeeds(t, 10, generateRestartedBeats, keptBeats, (*simulator).checkBeats) })
}

const (
	// longestPause is the longest time between two processes.
	longestPause = 3 * sec
	// restartTimeout is the shortest timeout of a host. It covers the old process's last steps, the pause and a new epoch.
	restartTimeout = 20 * sec
)

// withRestarts returns a generator whose scenarios have planned restarts, and no other reason to end a connection.
func withRestarts(generate func(uint64) *scenario) func(uint64) *scenario {
	return func(seed uint64) *scenario {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 20)), scenario: generate(seed), burst: 25}
		g.SpareHub = false // The site would move there.
		g.Link.Loss = 0
		for i := range g.Servers {
			g.Servers[i].Failure = ""
		}
		if a := g.Adoption; a != nil && !g.oneIn(4) {
			a.DeviceAddresses = g.useDeviceAddresses()
		}
		for i := range g.Clients {
			g.allowPause(&g.Clients[i])
		}

		g.Faults = nil
		for range 1 + g.IntN(4) {
			g.Faults = append(g.Faults, faultSpec{
				Kind: plannedRestart.name, Gateway: g.gateway(), At: g.busyMoment(), Length: between(g.Rand, 10*ms, longestPause),
			})
		}
		return g.scenario
	}
}

// allowPause lengthens the timeouts that a pause of the link would exceed too.
func (g *generator) allowPause(c *clientSpec) {
	extra := restartTimeout + g.timeout(0)
	c.DialTimeout += extra
	c.WelcomeTimeout += extra
	c.PongWithin += extra
	c.Leniency += extra
	c.IdleCut += onlyIf(c.IdleCut > 0, extra)
	for r := range c.Ends {
		c.Ends[r].Refuses = false
		c.Ends[r].TCPKeepalive += onlyIf(c.Ends[r].TCPKeepalive > 0, extra/3) // TCP gives up after three probes.
	}
}

// busyMoment returns a time that probably lies in a login, a burst, a window or a close.
func (g *generator) busyMoment() time.Duration {
	c := oneOf(g.Rand, g.Clients...)
	trips := between(g.Rand, -g.Link.RTT(), 5*g.Link.RTT())
	return oneOf(g.Rand, c.Begin+trips, g.duringBurst(), g.moment(), c.Begin+c.Length+trips)
}

func generateRestartedBeats(seed uint64) *beatCase {
	c := generateBeats(seed)
	random := rand.New(rand.NewPCG(seed, 21))
	c.Link.Loss = 0
	c.AdoptsTLS = random.IntN(3) == 0
	c.DeviceAddresses = c.AdoptsTLS

	c.Faults = nil
	for range 1 + random.IntN(4) {
		client := oneOf(random, c.Clients...)
		trips := between(random, -c.Link.RTT(), 5*c.Link.RTT())
		beat := client.Begin + time.Duration(random.IntN(10))*client.Interval
		c.Faults = append(c.Faults, faultSpec{
			Kind: plannedRestart.name, Gateway: random.IntN(2), Length: between(random, 10*ms, longestPause),
			At: oneOf(random, client.Begin, beat, beat, between(random, client.Begin, client.End), client.End) + trips,
		})
	}
	return c
}

// restartPause returns how long the case's planned restarts may hold up the hosts' bytes at a time.
func (c *beatCase) restartPause() (longest time.Duration) {
	for _, f := range c.Faults {
		if f.Kind == plannedRestart.name {
			longest = max(longest, c.pauseOf(f))
		}
	}
	return longest
}

// pauseOf returns the pause of a planned restart, together with those that directly precede or follow it.
func (c *beatCase) pauseOf(restart faultSpec) (pause time.Duration) {
	for _, f := range c.Faults {
		if f.Kind == plannedRestart.name && (f.At-restart.At).Abs() < restartTimeout {
			pause += f.Length + 3*sec + 10*c.Link.RTT()
		}
	}
	return pause
}

// A restartTrial is a run with planned restarts, beside the finished run of its twin without gateways.
type restartTrial struct {
	*trial
	twin *trial
}

func (s *simulator) checkRestarts(t *testing.T, c *scenario, replay string) *trial {
	t.Helper()
	run := restartTrial{trial: newTrial(t, c), twin: newTrial(t, c.twin())}
	s.run(t, run.twin.plainPlan())
	s.judge(t, run, run.splitPlan(), replay)
	return run.trial
}

// twin returns the scenario of the same hosts on one plain link, without faults.
func (s *scenario) twin() *scenario {
	twin := &scenario{
		Seed: s.Seed, Link: s.Link, Carriers: s.Carriers, Sites: 1,
		Servers: slices.Clone(s.Servers), Clients: slices.Clone(s.Clients),
	}
	for i := range twin.Servers {
		twin.Servers[i].Upstream = false
	}
	for i := range twin.Clients {
		twin.Clients[i].Site = 0
		twin.Clients[i].Abandons = nil
	}
	return twin
}

func (t restartTrial) checkSafety() {
	t.trial.checkSafety()
	got, excused := t.disturbances(), t.twin.disturbances()
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if excused[name] == "" {
			t.w.find(disturbedByRestart, "%s: %s", name, got[name])
		}
	}
}

// disturbances describes the first thing that has gone wrong in each planned session.
func (t *trial) disturbances() map[string]string {
	found := map[string]string{}
	logins := map[*visit]int{}
	excused := map[*visit]bool{}
	for _, a := range t.attempts {
		client := a.parties[clientRole]
		returnsAfterOutage := a.isDirect && len(t.restartsInOutages) > 0 && client.mayChangePath()
		excused[a.visit] = excused[a.visit] || returnsAfterOutage || len(client.stops()) > 0 || len(client.peer().stops()) > 0
		logins[a.visit]++
		name := fmt.Sprintf("client %d, session %d", a.number, a.index)
		switch {
		case excused[a.visit], found[name] != "", a.index >= a.actor.Sessions:
		case logins[a.visit] > 1:
			found[name] = fmt.Sprint("the client logs in again in ", a)
		case !a.concluded && a.Retry == 0:
			found[name] = fmt.Sprintf("the session ends early in %v (dial: %v)", a, a.dialErr)
		case a.losesGoodbye():
			found[name] = fmt.Sprint("the broker publishes the will in ", a)
		}
	}
	return found
}

// losesGoodbye reports whether an MQTT client has written its DISCONNECT, and the broker has never read it.
func (a *attempt) losesGoodbye() bool {
	client := a.parties[clientRole]
	saysBye := a.Ending == saysBye || client.waitsAfterGoodbye()
	if !isMQTT(a.Dialect) || !client.closing || !saysBye {
		return false
	}
	own := client.pdus()
	return own[len(own)-1].ended == 0
}
