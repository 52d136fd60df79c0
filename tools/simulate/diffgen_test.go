//go:build linux

package simulate

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

// slowWindows are the longest windows of any scenario.
var slowWindows = windowSpec{30 * sec, 3 * sec}

// A generator makes the random choices of one scenario.
type generator struct {
	*rand.Rand
	*scenario
	burst int // burst is the most messages that an end sends at once, or zero if none sends bursts.
}

func generate(seed uint64) *scenario {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 1)), scenario: &scenario{Seed: seed, Sites: 1}}
	g.chooseLink()
	for i := range 1 + g.IntN(3) {
		g.Servers = append(g.Servers, serverSpec{Addr: lanAddr(1, i, g.oneIn(3))})
	}
	for range maxClients - g.IntN(3) {
		g.Clients = append(g.Clients, g.client())
	}
	g.chooseFailures()
	g.chooseFault()
	g.chooseTraits()
	g.chooseFleet()
	return g.scenario
}

// lanAddr returns the address of the n-th machine of a site.
func lanAddr(site, n int, v6 bool) netip.Addr {
	b := hostAddr(site, v6).AsSlice()
	b[len(b)-1] = byte(10 + n)
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// sometimes returns one of the values in one of n cases, and otherwise zero.
func (g *generator) sometimes(n int, values ...time.Duration) time.Duration {
	if g.oneIn(n) {
		return oneOf(g.Rand, values...)
	}
	return 0
}

func (g *generator) chooseLink() {
	g.Link = newLink(oneOf(g.Rand, 20*ms, 100*ms, 100*ms, 600*ms), oneOf[int](g.Rand, 20e3, 256e3, 10e6, 10e6))
	if g.oneIn(6) {
		g.Link.Loss = 0.02
	}
	g.Carriers = []string{oneOf(g.Rand, "quic", "quic", "tls")}
	g.burst = oneOf(g.Rand, 0, 60)
	if g.burst > 0 && g.Link.Rate < 100e3 {
		g.burst = 25
	}
	g.Windows = g.windows()
}

func (g *generator) windows() windowSpec {
	return oneOf(g.Rand, windowSpec{}, windowSpec{}, windowSpec{10 * sec, sec}, slowWindows)
}

// timeout returns one of the values, but no less than the link needs. With a shorter timeout, a host
// would give up all the time, also over a plain link.
func (g *generator) timeout(values ...time.Duration) time.Duration {
	least := 4*g.Link.RTT() + g.Link.TransmissionTime(4*linkMTU+maxClients*g.burst*burstMessage*5/4)
	if g.Link.Loss > 0 {
		least += 15 * sec
	}
	return max(oneOf(g.Rand, values...), least)
}

func (g *generator) client() clientSpec {
	c := clientSpec{
		Dialect:     dialect{oneOf[protocol](g.Rand, mqttDialect{}, mqttDialect{}, mqttDialect{}, mqttDialect{g.alias()}, natsDialect{g.inbox()}, opaqueDialect{})},
		Servers:     g.Perm(len(g.Servers))[:1+g.IntN(len(g.Servers))],
		DialTimeout: g.timeout(sec+sec/2, 5*sec, 20*sec), WelcomeTimeout: g.timeout(sec, 5*sec, 30*sec),
		Retry: oneOf(g.Rand, 0, 100*ms, sec, 5*sec), Reboots: g.oneIn(3), Will: g.oneIn(2),
		Begin: firstSession + between(g.Rand, 0, 10*sec),
	}
	if g.oneIn(2) {
		c.Sessions, c.Length, c.Pause = 1+g.IntN(2), between(g.Rand, 40*sec, 200*sec), between(g.Rand, 100*ms, 10*sec)
	} else {
		c.Sessions, c.Length, c.Pause = 2+g.IntN(3), g.sometimes(2, 300*ms, 3*sec), between(g.Rand, 100*ms, oneOf(g.Rand, sec, 8*sec))
		c.Pipelines = g.oneIn(4)
	}
	c.Ending = oneOf(g.Rand, saysBye, saysBye, saysBye, saysByeAndWaits, justCloses, halfCloses, aborts, freezes, switchesOff)
	if g.oneIn(5) && !c.Pipelines {
		c.Ender, c.Ending = serverRole, oneOf(g.Rand, justCloses, aborts)
	}
	c.Flushes = g.oneIn(2) || c.Ending == aborts || c.Ending == switchesOff
	g.choosePings(&c)
	for i := range c.Ends {
		c.Ends[i] = g.habits(&c)
	}
	return c
}

func (g *generator) alias() uint16 { return oneOf[uint16](g.Rand, 1, 64, 65, 1000) }
func (g *generator) inbox() string { return oneOf(g.Rand, "_INBOX", "replies") }

func (g *generator) choosePings(c *clientSpec) {
	c.Keepalive = oneOf(g.Rand, 0, g.timeout(10*sec, 20*sec).Round(sec), g.timeout(10*sec, minute).Round(sec), 10*minute)
	switch {
	case c.Keepalive == 0 || c.Keepalive > minute:
		c.Ping = oneOf(g.Rand, c.Keepalive, 5*sec, 10*sec)
	default:
		c.Ping = c.Keepalive * oneOf[time.Duration](g.Rand, 25, 50, 75, 100) / 100
	}
	if c.Ping == 0 {
		return
	}
	c.PongWithin, c.PingsWhenBusy = g.timeout(c.Ping/2, c.Ping), g.oneIn(2)
	if g.oneIn(3) {
		c.IdleCut = c.Ping + g.timeout(c.Ping/5)
	}
}

func (g *generator) habits(c *clientSpec) habits {
	h := habits{
		QoS: min(oneOf[byte](g.Rand, 0, 0, 1, 2), c.Dialect.maxQoS()), Urgent: g.oneIn(5), Size: minMessage + g.IntN(200),
		WriteGap: g.sometimes(3, ms, 20*ms), ReadPause: g.sometimes(5, 50*ms), ReplyDelay: g.sometimes(4, 300*ms),
		TCPKeepalive: g.sometimes(3, 5*sec, 20*sec),
	}
	switch choice := g.IntN(6); {
	case choice < 2: // The end publishes nothing.
	case choice < 4 && g.burst > 0:
		h.Count, h.Size = g.burst-g.IntN(g.burst*3/4), burstMessage
	case c.Length < 10*sec:
		h.Count = 1 + g.IntN(3)
	default:
		h.Every = oneOf(g.Rand, 2*sec, 5*sec, between(g.Rand, 2*sec, 20*sec))
		h.Count = int(c.Length / h.Every)
	}
	return h
}

// moment returns a time just before or after a session begins, or at any time during the sessions.
func (g *generator) moment() time.Duration {
	c := oneOf(g.Rand, g.Clients...)
	if g.oneIn(2) {
		return c.Begin + between(g.Rand, -2*sec, 2*sec)
	}
	return c.Begin + between(g.Rand, 0, time.Duration(c.Sessions)*(c.Length+c.Pause)/2+sec)
}

func (g *generator) chooseFailures() {
	for i := range g.Servers {
		s := &g.Servers[i]
		switch g.IntN(6) {
		case 0:
			s.Failure, s.End = oneOf(g.Rand, processExits, powerFails), never
		case 1:
			s.Failure, s.At = oneOf(g.Rand, processExits, processHangs, powerFails, powerFails), g.moment()
			s.End = s.At + oneOf(g.Rand, 2*sec, 15*sec, never)
		}
	}
}

func (g *generator) chooseFault() {
	if g.oneIn(2) {
		return
	}
	f := faultSpec{Kind: oneOf(g.Rand, "stall", "blackout", "kill", "restart"), Gateway: g.IntN(2)}
	f.At, f.Length = g.moment(), between(g.Rand, sec, 6*sec)
	if f.Kind == "blackout" && g.oneIn(2) {
		f.Length = between(g.Rand, 10*sec, 2*minute)
	}
	g.Faults = []faultSpec{f}
}
