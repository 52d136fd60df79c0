//go:build linux

package simulate

import "math/rand/v2"

// generateWays returns a case of adoption whose ways are judged. Its devices and its broker have peculiarities, and it
// has a single passing fault.
func generateWays(seed uint64) *adoptionCase {
	g := adoptionGenerator{rand.New(rand.NewPCG(seed, 4)), &adoptionCase{Seed: seed}}
	g.Link = newLink(oneOf(g.Rand, 20*ms, 100*ms, 100*ms, 600*ms), oneOf[int](g.Rand, 64e3, 256e3, 10e6))
	g.Carriers = oneOf(g.Rand, []string{"quic", "tls"}, []string{"quic", "tls"}, []string{"quic"}, []string{"tls"})
	g.Split, g.Metered = !g.oneIn(4), !g.oneIn(3)
	g.oneIn(8) // This draw is unused, and keeps the scenario of each seed the same.
	g.Watch = oneOf(g.Rand, minute, minute, minute, 20*minute)
	g.Broker = brokerSpec{
		IPv6: g.oneIn(4), OnHub: g.oneIn(3),
		TLS: oneOf(g.Rand, tlsEndsAtSite, tlsEndsAtSite, tlsEndsAtSite, tlsEndsAtSite, tlsEndsAtHub, oneOf(g.Rand, noTLS, tlsPassedThrough)),
	}
	count := oneOf(g.Rand, 1, 2, 3, maxClients)
	if b := &g.Broker; b.TLS != noTLS {
		b.StopsAtTLS12, b.SendsNoTickets, b.HasDefaultCertificate = g.oneIn(3), g.oneIn(4), g.oneIn(2)
	}
	if b := &g.Broker; b.isDecryptable() && g.oneIn(10) {
		b.TurnsHubAway, b.Room = true, g.IntN(count)
	}
	for range count {
		g.Devices = append(g.Devices, g.peculiarDevice())
	}
	g.Faults = []incident{g.passingFault()}
	for i := range g.Devices { // Thousands of attempts would only cost CPU time.
		d := &g.Devices[i]
		d.Retry = max(d.Retry, g.Faults[0].Length/200, onlyIf(g.hidesItsFailure(d), 30*sec))
	}
	return g.adoptionCase
}

func (g *adoptionGenerator) peculiarDevice() deviceSpec {
	d := g.device()
	if g.Broker.TLS != noTLS && !g.oneIn(3) {
		d.Firmware = oneOf(g.Rand,
			resumes, knowsOnlyTLS12, pinsCertificate, computesSlowly, failsOnTickets,
			sendsNoName, oneOf(g.Rand, sendsOtherName, knowsOnlyCBC), failsHandshake, breaksAtLogin,
		)
	}
	// Each device must work without gateways, and must read the records that it fails on.
	switch d.Firmware {
	case computesSlowly:
		d.Timeout += slowCheck
	case failsOnTickets:
		g.Broker.SendsNoTickets = g.Broker.SendsNoTickets || !g.Broker.StopsAtTLS12
		fallthrough
	case breaksAtLogin:
		d.Pipelines = d.Pipelines && !d.isHasty()
	}
	d.Timeout = max(d.Timeout, g.handshakeTime()+g.Link.RTT()) // TLS 1.2 takes another round trip.
	return d
}

// longestBan ends before the first trial of a cheaper way. The gateways cannot see that a ban has ended, and a ban that
// outlasts a trial is a lasting fault to them.
const longestBan = 150 * sec

func (g *adoptionGenerator) passingFault() incident {
	f := incident{Length: between(g.Rand, sec, oneOf(g.Rand, 8*sec, 30*sec, 90*sec, 6*minute))}
	kinds := []incidentKind{
		coverageGap, downlinkGap, oneOf(g.Rand, tunnelBlocked, tunnelStalls, hubFreezes), oneOf(g.Rand, hubCrashes, hubRestarts),
		oneOf(g.Rand, siteCrashes, siteRestarts), g.ban(), brokerRestarts, brokerRestartsBehindProxy, brokerRestartsBusy, brokerStalls,
	}
	if g.Broker.TLS != noTLS {
		kinds = append(kinds, brokerRestartsBehindTLSProxy, proxyTurnsHubAway, deviceClocksAreWrong)
	}
	if g.Broker.isDecryptable() {
		kinds = append(kinds, hubRenewsFirst, brokerRenewsFirst, brokerRestartsRenewed, certificateExpires, oneOf(g.Rand, hubClockIsWrong, siteClockIsWrong))
	}
	f.Kind = oneOf(g.Rand, kinds...)
	f.At = g.moment()
	if !f.Kind.restartsBroker() && g.oneIn(2) { // Many faults affect only the devices that connect meanwhile.
		f.At, f.Length = firstSession-sec, f.Length+10*sec
	}
	if f.Kind.isBan() {
		f.Length = min(f.Length, longestBan)
	}
	if f.Kind == brokerLimitsHub {
		f.Room = g.IntN(len(g.Devices))
	}
	return f
}
