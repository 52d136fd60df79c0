//go:build linux

package simulate

import (
	"slices"
	"time"
)

// This file spreads the clients of a scenario over a fleet, and adds what happens to one.

// siteNumbers returns the numbers of the gateways that are sites.
func (f *fleetSpec) siteNumbers() []int { return []int{0, 2, 3}[:f.Sites] }

// hubNumbers returns the numbers of the gateways that are hubs.
func (f *fleetSpec) hubNumbers() []int {
	if f.SpareHub {
		return []int{1, f.Sites + 1}
	}
	return []int{1}
}

func (f *fleetSpec) isHub(gateway int) bool { return slices.Contains(f.hubNumbers(), gateway) }

func (g *generator) chooseFleet() {
	// Small scenarios find as many faults in a second as large ones, and are easier to trace.
	g.Clients = g.Clients[:min(len(g.Clients), oneOf(g.Rand, 1, 2, 2, maxClients))]
	switch g.IntN(6) { // Two of these cases have only what a plain link can have too.
	case 0:
		g.Faults = nil
		return
	case 1:
		g.chooseLinkFault()
		return
	}
	stopsDuringBacklog := g.oneIn(8)
	if stopsDuringBacklog {
		g.Clients = g.Clients[:1]
	}
	g.Sites = min(len(g.Clients), oneOf(g.Rand, 1, 1, 2, 3))
	g.SpareHub, g.Managed, g.Metered = g.oneIn(5), g.oneIn(2), g.oneIn(3)
	for i := range g.Clients {
		g.Clients[i].Site = g.siteNumbers()[i%g.Sites]
	}
	for i := range g.Servers {
		g.Servers[i].Upstream = g.oneIn(5)
	}
	if g.oneIn(5) { // These draws are unused, and keep the scenario of each seed the same.
		g.gateway()
	}
	if stopsDuringBacklog {
		g.stopDuringBacklog()
		return
	}
	for range oneOf(g.Rand, 0, 1, 1, 2, 4) {
		g.addFault()
	}
}

// chooseLinkFault replaces the faults by one that a plain link can have too.
func (g *generator) chooseLinkFault() {
	f := faultSpec{Kind: oneOf(g.Rand, "blackout", "blackout-one-way", "stall", "policer", "policer"), Gateway: g.IntN(2), At: g.moment()}
	f.Length = between(g.Rand, sec, oneOf(g.Rand, 6*sec, 40*sec))
	if f.Kind == "policer" {
		f.Rate, f.Length = oneOf[int](g.Rand, 16e3, 32e3, 64e3), between(g.Rand, 20*sec, 2*minute)
	}
	g.Faults = []faultSpec{f}
}

func (g *generator) gateway() int {
	return oneOf(g.Rand, append(g.siteNumbers(), g.hubNumbers()...)...)
}

// addFault adds a fault. It often begins while the gateways still react to the previous one.
func (g *generator) addFault() {
	choice := []string{
		"blackout", "blackout-one-way", "stall", "kill", "restart", "restart", "reload", "set-windows", "set-heartbeat", "memory-limit",
		oneOf(g.Rand, "loss", "bursts", "corruption", "heavy-loss", "address-change", "udp-blocked", "tcp-blocked"),
		oneOf(g.Rand, "reordering", "duplication", "jitter", "datagrams-blocked", "datagrams-mangled", "path-mtu-silent"),
	}
	if g.Managed {
		choice = append(choice, "split-off", "split-off")
	}
	if g.SpareHub {
		choice = append(choice, "drain", "drain", "hub-lost", "hub-lost")
	}
	f := faultSpec{Kind: oneOf(g.Rand, choice...), Gateway: g.gateway(), At: g.moment(), Length: between(g.Rand, sec, oneOf(g.Rand, 6*sec, 40*sec))}
	if n := len(g.Faults); n > 0 && g.oneIn(2) {
		last := g.Faults[n-1]
		f.At = last.At + oneOf(g.Rand, 0, last.Length) + between(g.Rand, 0, 5*sec)
	}
	switch f.Kind {
	case "restart", "split-off":
		if g.oneIn(2) {
			f.At = g.duringBurst()
		}
	case "set-windows":
		f.Windows = g.windows()
	case "udp-blocked":
		g.Carriers = []string{"quic", "tls"}
	case "tcp-blocked":
		g.Carriers = []string{"tls", "quic"}
	case "drain":
		f.Gateway = oneOf(g.Rand, g.hubNumbers()...)
	case "hub-lost":
		f.Kind, f.Gateway, f.Length = oneOf(g.Rand, "kill", "blackout"), oneOf(g.Rand, g.hubNumbers()...), 90*sec
	}
	g.Faults = append(g.Faults, f)
}

// stopDuringBacklog stops a gateway cleanly while one end has a backlog of several seconds. Independent
// random choices would too rarely give a backlog that is long and still fits the time of a stop.
func (g *generator) stopDuringBacklog() {
	loss := g.Link.Loss
	g.Link = newLink(g.Link.RTT(), oneOf[int](g.Rand, 20e3, 40e3))
	g.Link.Loss = loss
	c, sender := &g.Clients[0], oneOf(g.Rand, clientRole, serverRole)
	length := between(g.Rand, 4*sec, 10*sec)
	c.Ends[sender.other()].Count = 0
	c.Ends[sender] = habits{Count: int(length / g.Link.TransmissionTime(burstMessage)), Size: burstMessage, QoS: oneOf[byte](g.Rand, 0, 0, 1)}
	c.DialTimeout, c.WelcomeTimeout, c.PongWithin, c.IdleCut = g.timeout(20*sec), g.timeout(20*sec), g.timeout(20*sec), 0
	stop := faultSpec{Kind: "restart", Gateway: g.gateway(), At: c.Begin + 3*g.Link.RTT() + between(g.Rand, 0, length/2), Length: 2 * sec}
	switch {
	case g.isHub(stop.Gateway) && g.oneIn(3):
		stop.Kind = "drain"
	case g.Managed && g.oneIn(3):
		stop.Kind, stop.Length = "split-off", 20*sec
	}
	g.Faults = []faultSpec{stop}
}

// duringBurst returns a time at which the first messages of a client are probably under way.
func (g *generator) duringBurst() time.Duration {
	return oneOf(g.Rand, g.Clients...).Begin + 2*g.Link.RTT() + between(g.Rand, 0, sec+g.Link.TransmissionTime(g.burst*burstMessage/2))
}
