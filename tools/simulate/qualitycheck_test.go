//go:build linux

package simulate

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file tests the parts of TestQuality.

// The stored scenarios must stay readable, and each class must be large enough to show a change.
func TestQualityClassesAreLargeEnough(t *testing.T) {
	const smallest = 30
	stored := loadBaseline(t, baselineFile)
	for _, class := range qualityClasses {
		members := slices.DeleteFunc(slices.Clone(stored.Cases), func(c qualityCase) bool { return !class.has(c) })
		if len(members) < smallest {
			t.Errorf("%s has %d scenarios", class.name, len(members))
		}
	}
}

func TestQualityTrend(t *testing.T) {
	figure := qualityFigure{of: func(f figures) float64 { return float64(f.Bytes) }, share: 0.05, amount: 10, isPriceOfDelivery: true}
	for _, c := range []struct {
		scenarios      int
		run, reference figures
		want           trend
	}{
		{14, figures{Bytes: 2000}, figures{Bytes: 1000}, trendWorse},
		{13, figures{Bytes: 2000}, figures{Bytes: 1000}, noTrend},
		{14, figures{Bytes: 1000}, figures{Bytes: 2000}, trendBetter},
		{99, figures{Bytes: 1050}, figures{Bytes: 1000}, noTrend},
		{99, figures{Bytes: 1051}, figures{Bytes: 1000}, trendWorse},
		{99, figures{Bytes: 10}, figures{}, noTrend},
		{99, figures{Bytes: 11}, figures{}, trendWorse},
		{99, figures{Bytes: 2000}, figures{Bytes: 1000, Lost: 1}, noTrend},
		{99, figures{Bytes: 1000, Lost: 1}, figures{Bytes: 2000}, noTrend},
		{99, figures{Bytes: 2000, Lost: 1}, figures{Bytes: 1000}, trendWorse},
	} {
		got := figure.pair(slices.Repeat([]figures{c.run}, c.scenarios), slices.Repeat([]figures{c.reference}, c.scenarios))
		if got.trend != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// noisyMeasurements invents a measurement of each case. Cases differ far more than two measurements of one case do.
func noisyMeasurements(r *rand.Rand, cases int) (all []measurement) {
	for i := range cases {
		noisy := func(typical float64) float64 { return typical * float64(1+i%50) * math.Exp(r.NormFloat64()/10) }
		draw := func() figures {
			return figures{Delay: noisy(0.2), Wills: r.IntN(20) / 19, Lost: int(noisy(0.3)), Bytes: int(noisy(5000)), DroppedBytes: int(noisy(500))}
		}
		all = append(all, measurement{draw(), draw()})
	}
	return all
}

func TestQualityTableFailsOnlyForARegression(t *testing.T) {
	skipIfShort(t)
	stored := generateBaseline(qualitySeeds)
	stored.Release = "1.2.3"
	for i, m := range noisyMeasurements(rand.New(rand.NewPCG(1, 1)), len(stored.Cases)) {
		stored.Cases[i].measurement = m
	}
	for name, c := range map[string]struct {
		change func(*measurement)
		want   string // want is part of a failure, or empty if there must be none.
	}{
		"noise":           {func(*measurement) {}, ""},
		"an improvement":  {func(m *measurement) { m.Sheaf.Bytes /= 2 }, ""},
		"delay":           {func(m *measurement) { m.Sheaf.Delay *= 1.3 }, "adoption: over TCP, delay in ms (median): worse than 1.2.3"},
		"wills":           {func(m *measurement) { m.Sheaf.Wills++ }, "adoption: over TCP, wills"},
		"losses":          {func(m *measurement) { m.Sheaf.Lost += 5 }, "adoption: over TCP, lost messages"},
		"bytes":           {func(m *measurement) { m.Sheaf.Bytes += m.Sheaf.Bytes / 3 }, "adoption: over TCP, bytes after set-up"},
		"set-up":          {func(m *measurement) { m.Sheaf.SetUpBytes += 200 }, "adoption: over TCP, bytes of set-up"},
		"dropped bytes":   {func(m *measurement) { m.Sheaf.DroppedBytes *= 2 }, "adoption: over TCP, bytes that faults drop"},
		"another control": {func(m *measurement) { m.Control.Bytes /= 2 }, "the control has changed"},
	} {
		now := noisyMeasurements(rand.New(rand.NewPCG(2, 2)), len(stored.Cases))
		for i, scenario := range stored.Cases {
			if scenario.Adoption != nil && scenario.Adoption.Carriers[0] == "tls" {
				c.change(&now[i])
			}
		}
		failures := strings.Join(newQualityTable(stored, now).failures(), "\n")
		if !strings.Contains(failures, c.want) || c.want == "" && failures != "" || strings.Contains(failures, "fleet") {
			t.Errorf("%s: the failures are %q", name, failures)
		}
	}
}

func TestQualityFiguresOfAFleet(t *testing.T) {
	const messages = 10
	s, link := newSimulator(t), newLink(100*ms, 10e6)
	client := clientSpec{
		Dialect: dialect{mqttDialect{}}, Servers: []int{0}, DialTimeout: 5 * sec, WelcomeTimeout: 5 * sec, Sessions: 1, Begin: firstSession,
		Length: messages * 10 * sec, Pause: sec, Ending: saysBye, Keepalive: 20 * sec, Ping: 10 * sec, PongWithin: 5 * sec, PingsWhenBusy: true,
		Ends: [2]habits{clientRole: {Count: messages, Size: minMessage, Every: 10 * sec}},
	}
	c := &scenario{
		Link: link, Carriers: []string{"quic"}, Sites: 2,
		Servers: []serverSpec{{Addr: lanAddr(1, 0, false)}}, Clients: []clientSpec{client, client},
	}
	c.Clients[1].Site = 2
	calm := s.measureFleet(t, c)
	wantFigures(t, calm, 0, 0, link.Delay)
	// The second site loses its link for good after three messages.
	c.Faults = []faultSpec{{Kind: "blackout", Gateway: 2, At: firstSession + 25*sec, Length: 10 * minute}}
	wantFigures(t, s.measureFleet(t, c), 1, messages-3, link.Delay)
}

func TestQualityFiguresOfAnAdoptedSite(t *testing.T) {
	s, link := newSimulator(t), newLink(100*ms, 10e6)
	c := &adoptionCase{Link: link, Carriers: []string{"quic"}, Split: true, Devices: []deviceSpec{
		{Kind: sleepingDevice, Begin: firstSession, Every: 20 * sec, QoS: 1, Timeout: 5 * sec, Keepalive: minute, Tries: 1},
		{Kind: publishingDevice, Begin: firstSession, Every: 7 * sec, QoS: 1, Timeout: 5 * sec, Retry: sec, Keepalive: 15 * sec},
	}}
	wantFigures(t, s.measureAdoption(t, c), 0, 0, link.Delay)
	// The gap covers five wakes of the sleeper. The publisher has a will, and sends its messages again.
	c.Faults = []incident{{Kind: coverageGap, At: firstSession + 10*sec, Length: 95 * sec}}
	wantFigures(t, s.measureAdoption(t, c), 1, 5, link.Delay)
}

// wantFigures checks both runs of a scenario that has a will only if its link fails.
func wantFigures(t *testing.T, m measurement, wills, lost int, leastDelay time.Duration) {
	t.Helper()
	for _, f := range []figures{m.Sheaf, m.Control} {
		isDelayPlausible := f.Delay >= leastDelay.Seconds() && (wills > 0 || f.Delay < 0.5)
		if f.Wills != wills || f.Lost != lost || !isDelayPlausible || f.Bytes == 0 || (f.DroppedBytes > 0) != (wills > 0) {
			t.Errorf("got %+v, want %d wills and %d lost messages", m, wills, lost)
		}
	}
	if m.Sheaf.SetUpBytes == 0 || m.Control.SetUpBytes != 0 {
		t.Errorf("only gateways have a set-up: %+v", m)
	}
}
