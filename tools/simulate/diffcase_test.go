//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"sheaf/tools/simulate/links"
)

// This file generates the cases of TestDifferential. The fields of the specifications are exported
// so that package fmt prints their durations.

// A scenario is one case: a link, its faults, and what the hosts at both ends do.
type scenario struct {
	seed    uint64
	link    links.Link
	carrier string
	windows
	faults  []fault
	servers []serverSpec
	clients []clientSpec
}

// A serverSpec describes a server behind the hub. Each has one address.
type serverSpec struct {
	Addr    netip.Addr
	Failure failure // Failure is empty if the server always works.
	At, End time.Duration
}

// A failure is a way in which a server is out of service. It has lost its connections afterwards.
type failure string

const (
	processExits failure = "exits"       // Its connections are closed, and new ones are refused.
	processHangs failure = "hangs"       // Its TCP still accepts connections and bytes.
	powerFails   failure = "loses power" // Nothing is answered.
)

// A clientSpec describes a client at the site, and how the servers treat it.
type clientSpec struct {
	Dialect dialect
	Servers []int // Servers lists the servers in the order in which the client tries to connect.
	// DialTimeout applies to each server, and WelcomeTimeout to the answer to the client's hello.
	DialTimeout, WelcomeTimeout time.Duration
	Pipelines                   bool          // The client waits neither for the welcome nor for any reply.
	Retry                       time.Duration // Retry is the pause before a new attempt. With zero, there is none.
	Reboots                     bool          // The client boots for each session, and so reuses its ports.

	// The client has Sessions sessions from Begin on. Each lasts for Length, and Pause follows it.
	Sessions             int
	Begin, Length, Pause time.Duration
	Ender                role // Ender is the end that ends a session.
	Ending               farewell
	Flushes              bool // The ender first waits until its TCP has no unacknowledged bytes.

	Will                        bool
	Keepalive, Ping, PongWithin time.Duration
	PingsWhenBusy               bool
	IdleCut                     time.Duration // IdleCut is the idle timeout of a load balancer in front of the servers.

	Ends [2]habits // Ends is indexed by role.
}

// A farewell is a way to end a session.
type farewell string

const (
	saysBye         farewell = "says bye and closes"
	saysByeAndWaits farewell = "says bye, half-closes and waits for the close"
	awaitsClose     farewell = "says bye and waits for the close"
	justCloses      farewell = "closes"
	halfCloses      farewell = "half-closes"
	aborts          farewell = "resets"
	freezes         farewell = "freezes"
	switchesOff     farewell = "switches off"
)

// waits reports whether the ender keeps reading until the other end closes.
func (f farewell) waits() bool { return f == saysByeAndWaits || f == awaitsClose || f == halfCloses }

// habits describes how one end of a client's connections behaves.
type habits struct {
	// In each session, the end publishes Count messages of Size bytes, at intervals of Every.
	Count, Size int
	Every       time.Duration
	QoS         byte
	Urgent      bool
	// InFlight, if it is set, limits the messages that await their reply. A further one waits for
	// a slot. With Refuses, that counts as a failure, as it does in Paho for Java.
	InFlight int
	Refuses  bool

	WriteGap     time.Duration // WriteGap, if it is set, separates a message's header from its payload.
	ReadPause    time.Duration // ReadPause follows each message.
	Busy         time.Duration // Busy is how long the end stops reading after a session's first message.
	ReplyDelay   time.Duration
	TCPKeepalive time.Duration // TCPKeepalive is the idle time before the first probe, or zero.
}

const (
	// firstSession leaves the gateways time to connect over the slowest link.
	firstSession = 20 * sec
	// minMessage is the size of the smallest payload, and more than that of any reply.
	minMessage = 30
	// burstMessage is the size of the payloads in a burst.
	burstMessage = 1000
	maxClients   = 4
	// never is later than the end of any simulation. A few such values can be added.
	never = 1000 * time.Hour
)

func (s *scenario) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %v, queue %d, %s, window %v, confirm_window %v", s.seed, s.link, s.link.Queue, s.carrier, s.window, s.confirm)
	for _, f := range s.faults {
		fmt.Fprintf(&b, "\n\t%v", f)
	}
	for i, server := range s.servers {
		fmt.Fprintf(&b, "\n\tserver %d: %+v", i, server)
	}
	for i, client := range s.clients {
		fmt.Fprintf(&b, "\n\tclient %d: %+v", i, client)
	}
	return b.String()
}

// stall holds the link's packets until it ends, as a cellular modem does during a handover.
var stall = &kind{name: "stall", outage: true, cuts: true, packet: func(f *fault, t *transit) bool {
	t.from.jammed = max(t.from.jammed+1, f.end())
	t.delay += t.from.jammed - t.from.site.w.now()
	return true
}}

// slowWindows are the longest windows of any scenario.
var slowWindows = windows{"long", 30 * sec, 3 * sec}

// A generator makes the random choices of one scenario.
type generator struct {
	*rand.Rand
	*scenario
	burst int // burst is the most messages that an end sends at once, or zero if none sends bursts.
}

func generate(seed uint64) *scenario {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 1)), scenario: &scenario{seed: seed}}
	g.chooseLink()
	for i := range 1 + g.IntN(3) {
		g.servers = append(g.servers, serverSpec{Addr: lanAddr(1, i, g.oneIn(3))})
	}
	for range maxClients - g.IntN(3) {
		g.clients = append(g.clients, g.client())
	}
	g.chooseFailures()
	g.chooseFault()
	g.chooseTraits()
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
	g.link = newLink(oneOf(g.Rand, 20*ms, 100*ms, 100*ms, 600*ms), oneOf[int](g.Rand, 20e3, 256e3, 10e6, 10e6))
	if g.oneIn(6) {
		g.link.Loss = 0.02
	}
	g.carrier = oneOf(g.Rand, "quic", "quic", "tls")
	g.burst = oneOf(g.Rand, 0, 60)
	if g.burst > 0 && g.link.Rate < 100e3 {
		g.burst = 25
		g.carrier = "quic" // gVisor's TCP lacks TCP_NOTSENT_LOWAT, and recovers too slowly from a full queue.
	}
	g.windows = oneOf(g.Rand, defaultWindows, defaultWindows, windows{"medium", 10 * sec, sec}, slowWindows)
}

// timeout returns one of the values, but no less than the link needs. With a shorter timeout, luck
// would decide whether a host gives up, also over a plain link.
func (g *generator) timeout(values ...time.Duration) time.Duration {
	least := 4*g.link.RTT() + g.link.TransmissionTime(4*linkMTU+maxClients*g.burst*burstMessage*5/4)
	if g.link.Loss > 0 {
		least += 15 * sec
	}
	return max(oneOf(g.Rand, values...), least)
}

func (g *generator) client() clientSpec {
	c := clientSpec{
		Dialect:     oneOf[dialect](g.Rand, mqttDialect{}, mqttDialect{}, mqttDialect{}, mqttDialect{g.alias()}, natsDialect{g.inbox()}, opaqueDialect{}),
		Servers:     g.Perm(len(g.servers))[:1+g.IntN(len(g.servers))],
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
	c := oneOf(g.Rand, g.clients...)
	if g.oneIn(2) {
		return c.Begin + between(g.Rand, -2*sec, 2*sec)
	}
	return c.Begin + between(g.Rand, 0, time.Duration(c.Sessions)*(c.Length+c.Pause)/2+sec)
}

func (g *generator) chooseFailures() {
	for i := range g.servers {
		s := &g.servers[i]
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
	f := fault{kind: oneOf(g.Rand, stall, kindNamed("blackout"), kindNamed("kill"), kindNamed("restart")), site: g.IntN(2), strength: 1}
	f.at, f.length = g.moment(), between(g.Rand, sec, 6*sec)
	if f.name == "blackout" && g.oneIn(2) {
		f.length = between(g.Rand, 10*sec, 2*minute)
	}
	g.faults = []fault{f}
}
