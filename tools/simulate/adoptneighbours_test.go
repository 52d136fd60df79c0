//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// This file has the cases of adoption in which several programs share an address, and in which the broker speaks first.

// A defect keeps a program from logging in on any way.
type defect string

const (
	hasWrongPassword defect = "has a wrong password"
	// These defects need TLS.
	distrustsBroker defect = "distrusts the broker's CA"
	checksPort      defect = "closes after its handshake"
	resetsAtOnce    defect = "resets after its handshake"
)

// generateNeighbours puts the devices of a case of generateWays on one host, and makes the last one a broken program.
func generateNeighbours(seed uint64) *adoptionCase {
	g := adoptionGenerator{rand.New(rand.NewPCG(seed, 5)), generateWays(seed)}
	hasTLS := g.Broker.TLS != noTLS
	g.OneHost, g.Watch = true, minute
	g.Broker.SpeaksFirst = g.oneIn(6)
	g.Broker.SpeaksFirstInTLS = hasTLS && !g.Broker.SpeaksFirst && g.oneIn(4)
	broken := brokenProgram(hasWrongPassword)
	broken.Begin, broken.Retry = firstSession+between(g.Rand, 0, 10*sec), oneOf(g.Rand, 3*sec, 10*sec, 30*sec)
	if hasTLS {
		broken.Defect = oneOf(g.Rand, hasWrongPassword, hasWrongPassword, distrustsBroker, checksPort, resetsAtOnce)
	}
	g.Devices = append(g.Devices[:min(len(g.Devices), maxClients-1)], broken)
	for i := range g.Devices {
		d := &g.Devices[i]
		d.Reboots, d.Timeout = false, d.Timeout+g.Link.RTT() // A banner takes another round trip.
		if hasTLS && !g.oneIn(3) {
			d.Protocol = fmt.Sprint("program", i)
		}
	}
	return g.adoptionCase
}

func brokenProgram(d defect) deviceSpec {
	program := steadySubscriber
	program.Defect, program.Begin, program.Retry, program.BacksOff = d, firstSession, 3*sec, false
	return program
}

// hasFailingTwin reports whether the gateways may take a device for a program on its host that fails on a cheaper way.
// docs/reference/guarantees.md promises such a device only that it gets in.
func (c *adoptionCase) hasFailingTwin(device int) bool {
	return slices.ContainsFunc(c.neighboursOf(device), func(other deviceSpec) bool {
		_, needsTrials := c.cheapestWay(&other)
		mayMove := needsTrials || other.Defect != "" || c.hidesItsSuccess(&other)
		return mayMove && (c.lookTheSame(&c.Devices[device], &other) || c.Broker.SpeaksFirst)
	})
}

// failsLikeABrokenTwin reports whether a device rejects a gateway's handshake, beside two programs that look the same. One
// rejects every handshake, and the other keeps logging in. Package ways lists that among its limitations.
func (c *adoptionCase) failsLikeABrokenTwin(device int) bool {
	d := &c.Devices[device]
	twins := slices.DeleteFunc(c.neighboursOf(device), func(other deviceSpec) bool { return !c.lookTheSame(d, &other) })
	hasBroken := slices.ContainsFunc(twins, func(other deviceSpec) bool { return other.Defect == distrustsBroker })
	hasMeter := slices.ContainsFunc(twins, func(other deviceSpec) bool { return other.Kind == sleepingDevice })
	return d.Firmware == failsHandshake && c.Broker.isDecryptable() && hasBroken && hasMeter
}

func (c *adoptionCase) lookTheSame(a, b *deviceSpec) bool {
	if c.Broker.TLS == noTLS {
		return a.Keepalive == b.Keepalive
	}
	return a.Protocol == b.Protocol && a.Firmware.inHello() == b.Firmware.inHello()
}

// inHello returns the firmware if a ClientHello shows it, and otherwise the ordinary one.
func (f firmware) inHello() firmware {
	switch f {
	case knowsOnlyTLS12, knowsOnlyCBC: // The hub does not learn the cipher suites from a site.
		return knowsOnlyTLS12
	case sendsNoName, sendsOtherName:
		return f
	}
	return ordinary
}

// neighboursOf returns the other programs on a device's host.
func (c *adoptionCase) neighboursOf(device int) []deviceSpec {
	if !c.OneHost {
		return nil
	}
	return slices.Concat(c.Devices[:device], c.Devices[device+1:])
}

// wantUndisturbed checks that all attempts of a device have worked, and none has taken a costlier way than the best.
func (t *adoptionTrial) wantUndisturbed(device int) {
	t.test.Helper()
	for _, a := range t.attemptsOf(device) {
		isCostlier := a.hasWorked() && a.way() > max(t.bestWay(), decryptedAtHub) // Only a ping shows that the site decrypts.
		if a.ended < t.stopped && a.reason != endedByBye || isCostlier {
			t.test.Errorf("a healthy program has paid with %v, in %v", a, a.sessions)
			return
		}
	}
}

// The healthy programs start between the attempts of the broken one. They may follow a check of the port to a costlier way
// if it looks the same, so the checks here offer another protocol.
func TestBrokenProgramCostsItsNeighboursNothing(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range []struct {
		use      tlsUse
		defect   defect
		protocol string
	}{
		{tlsEndsAtSite, hasWrongPassword, ""}, {tlsEndsAtSite, checksPort, "other"}, {tlsEndsAtSite, resetsAtOnce, "other"},
		{tlsEndsAtHub, hasWrongPassword, ""}, {tlsEndsAtSite, distrustsBroker, "other"}, {tlsPassedThrough, hasWrongPassword, ""},
		{noTLS, hasWrongPassword, ""},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			devices := []deviceSpec{steadyPublisher, steadyPublisher, sleepingMeter, brokenProgram(c.defect)}
			devices[0].Begin, devices[1].Begin, devices[2].Begin = firstSession+5*sec, firstSession+12*sec, firstSession+25*sec
			devices[2].Every, devices[3].Protocol = 17*sec, c.protocol
			host := &adoptionCase{Split: true, OneHost: true, Broker: brokerSpec{TLS: c.use}, Devices: devices}
			run := s.runWays(t, host, slices.Repeat([]adoptedWay{host.bestWay()}, 3)...)
			for device := range 3 {
				run.wantUndisturbed(device)
			}
		})
	}
}

func TestOddProgramGetsInBesideHealthyOnes(t *testing.T) {
	odd := withFirmware(steadyPublisher, breaksAtLogin)
	odd.Protocol, odd.Retry = "other", 20*sec
	meter := sleepingMeter
	meter.Every = 10 * sec
	run := newSimulator(t).runWays(t, &adoptionCase{
		Split: true, OneHost: true, Broker: brokerSpec{TLS: tlsEndsAtSite}, Devices: []deviceSpec{meter, odd},
	}, decryptedAtSite, unchangedInTunnel)
	run.wantUndisturbed(0)
}

// The time limit has room for three round trips: the hub's signature, the banner and the login.
func TestServerThatSpeaksFirstIsNotHeldUp(t *testing.T) {
	const rtt = 600 * ms
	meter := sleepingMeter
	meter.Every, meter.Timeout = 10*sec, 2*sec
	patient := steadySubscriber
	patient.Begin, meter.Begin = firstSession, firstSession+10*sec // Its handshake fetches the broker's chain.
	run := newSimulator(t).checkAdoption(t, &adoptionCase{
		Link: newLink(rtt, 1e6), Carriers: []string{"quic"}, Split: true, Metered: true, Watch: minute,
		Broker: brokerSpec{TLS: tlsEndsAtSite, SpeaksFirstInTLS: true}, Devices: []deviceSpec{meter, patient},
	}, replayOf(t))
	run.wantUndisturbed(0)
}
