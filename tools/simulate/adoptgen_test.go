//go:build linux

package simulate

import (
	"math/rand/v2"
	"time"
)

// An adoptionGenerator makes the random choices of one adoptionCase.
type adoptionGenerator struct {
	*rand.Rand
	*adoptionCase
}

func generateAdoption(seed uint64) *adoptionCase {
	g := adoptionGenerator{rand.New(rand.NewPCG(seed, 2)), &adoptionCase{Seed: seed}}
	g.Link = newLink(oneOf(g.Rand, 20*ms, 100*ms, 100*ms, 600*ms), oneOf[int](g.Rand, 64e3, 256e3, 10e6))
	g.Carriers = oneOf(g.Rand, []string{"quic", "tls"}, []string{"quic", "tls"}, []string{"quic"}, []string{"tls"})
	g.Split, g.Metered = !g.oneIn(3), g.oneIn(2)
	g.oneIn(5) // This draw is unused, and keeps the scenario of each seed the same.
	g.Broker = brokerSpec{
		IPv6: g.oneIn(4), OnHub: g.oneIn(3), SpeaksFirst: g.oneIn(6), TLS: oneOf(g.Rand, noTLS, noTLS, tlsPassedThrough, tlsEndsAtHub),
	}
	for range oneOf(g.Rand, 1, 2, 3, maxClients) {
		g.Devices = append(g.Devices, g.device())
	}
	for range oneOf(g.Rand, 1, 1, 2, 3, 4) {
		g.Faults = append(g.Faults, g.incident())
	}
	return g.adoptionCase
}

func (g *adoptionGenerator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *adoptionGenerator) device() deviceSpec {
	d := deviceSpec{
		Kind:  oneOf(g.Rand, publishingDevice, subscribingDevice, sleepingDevice),
		Begin: firstSession + between(g.Rand, 0, 10*sec), Every: between(g.Rand, 3*sec, 15*sec),
		Pipelines: g.oneIn(4), Retry: oneOf(g.Rand, 100*ms, sec, 5*sec), Keepalive: oneOf(g.Rand, 15*sec, minute, minute, 5*minute),
		// With a shorter timeout than that of the handshakes, a device would also fail without gateways.
		Timeout: max(oneOf(g.Rand, 2*sec, 5*sec, 10*sec, 30*sec, 30*sec, minute), g.handshakeTime()),
	}
	if g.oneIn(8) { // The device is there before the tunnel.
		d.Begin = between(g.Rand, 0, sec)
	}
	if d.Kind != subscribingDevice {
		d.QoS = byte(g.IntN(2))
	}
	if d.Kind == sleepingDevice {
		d.Every, d.Tries, d.Reboots = between(g.Rand, 10*sec, oneOf(g.Rand, 30*sec, 2*minute)), oneOf(g.Rand, 1, 1, 3), g.oneIn(3)
	} else {
		d.BacksOff = g.oneIn(3)
	}
	return d
}

func (g *adoptionGenerator) incident() incident {
	f := incident{At: g.moment(), Length: between(g.Rand, sec, oneOf(g.Rand, 8*sec, 30*sec, 90*sec, 5*minute))}
	f.Kind = oneOf(g.Rand,
		coverageGap, coverageGap, coverageGap, coverageGap, brokerRestarts,
		tunnelBlocked, oneOf(g.Rand, tunnelStalls, hubFreezes), hubCrashes, hubRestarts, oneOf(g.Rand, siteCrashes, siteRestarts),
		g.ban(), g.ban(), g.ban(),
	)
	if !f.Kind.isBan() {
		return f
	}
	if f.Kind == brokerLimitsHub {
		f.Room = g.IntN(len(g.Devices))
	}
	if g.oneIn(2) { // A ban affects only new connections, so it begins before the first ones.
		f.At = firstSession - sec
	}
	f.Length = between(g.Rand, 15*sec, oneOf(g.Rand, minute, 3*minute, 8*minute))
	return f
}

func (g *adoptionGenerator) ban() incidentKind {
	return oneOf(g.Rand, brokerRefusesHub, brokerDropsHub, brokerClosesHub, brokerIgnoresHub, brokerLimitsHub)
}

// moment returns a time during a device's handshakes, while the gateways react to the previous fault, or any other.
func (g *adoptionGenerator) moment() time.Duration {
	if n := len(g.Faults); n > 0 && !g.oneIn(3) {
		last := g.Faults[n-1]
		return last.At + oneOf(g.Rand, 0, last.Length, last.Length) + between(g.Rand, 0, oneOf(g.Rand, 5*sec, 20*sec, 4*minute))
	}
	if d := oneOf(g.Rand, g.Devices...); d.Begin >= firstSession && g.oneIn(2) {
		return d.Begin + between(g.Rand, -g.Link.RTT(), 4*g.Link.RTT())
	}
	return firstSession + between(g.Rand, 0, 2*minute)
}
