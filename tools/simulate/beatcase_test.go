//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"sheaf/internal/testbed/sites"
)

// This file describes and generates the cases of keepalives. As in diffcase_test.go, the fields are exported so that a
// case can be stored, and the zero value of a new field must leave a case as it was.

// A beatCase is a site whose clients each keep one connection alive with their protocol's beats.
type beatCase struct {
	Seed     uint64
	Link     sites.Link
	Carriers []string
	Metered  bool
	Windows  windowSpec
	// Heartbeat is the key split.heartbeat, or zero for its default.
	Heartbeat time.Duration
	// AdoptsTLS gives the clients TLS, and makes the hub adopt their servers with the certificate.
	AdoptsTLS bool
	// DeviceAddresses also puts those servers on the hub's host, and sets that key.
	DeviceAddresses bool `json:",omitzero"`
	Faults          []faultSpec
	Clients         []beatClient
}

// A beatClient describes a client and its server.
type beatClient struct {
	Library  string
	Interval time.Duration
	// The client connects at Begin. At End, it says goodbye and waits for Linger before it closes.
	Begin, End, Linger time.Duration
	// With Freezes, the program of the role Frozen stops at End instead, and leaves its socket open.
	Freezes bool
	Frozen  role
	Traffic [2]beatTraffic // Traffic is indexed by role.
}

func (c *beatClient) library() *library     { return libraryNamed(c.Library) }
func (c *beatClient) timers() [2]hostTimers { return c.library().timers(c.Interval) }

// beatTraffic describes the messages of one host.
type beatTraffic struct {
	// The host sends Burst messages, or one, at intervals of Every. First and Until count from the client's Begin.
	First, Every, Until time.Duration
	Burst, Size         int
	IsIrregular         bool // IsIrregular makes Every the mean of random intervals.
	IsConfirmed         bool
	// With Flushes, a ping follows each burst after FlushAfter, if such a ping is a barrier.
	Flushes    bool
	FlushAfter time.Duration

	Pause       time.Duration // Pause, if it is set, separates the two halves of a message.
	InFragments bool          // InFragments gives each message several frames, and moves the pause between those.
}

func (t *beatTraffic) nextGap(random *rand.Rand) time.Duration {
	if t.IsIrregular {
		return between(random, t.Every/10, t.Every*19/10)
	}
	return t.Every
}

func (c *beatCase) String() string {
	var b strings.Builder
	gateways := *c
	gateways.Faults, gateways.Clients = nil, nil
	fmt.Fprintf(&b, "%+v", gateways)
	for _, f := range c.Faults {
		fmt.Fprintf(&b, "\n\t%+v", f)
	}
	for i, client := range c.Clients {
		fmt.Fprintf(&b, "\n\tclient %d: %+v", i, client)
	}
	return b.String()
}

// A beatGenerator makes the random choices of one case of keepalives.
type beatGenerator struct {
	*rand.Rand
	*beatCase
	length time.Duration // length is about how long the sessions last.
}

// lastLogin is when all generated clients have logged in. The faults begin later, because other families cover logins.
const lastLogin = firstSession + 30*sec

func generateBeats(seed uint64) *beatCase {
	g := beatGenerator{Rand: rand.New(rand.NewPCG(seed, 14)), beatCase: &beatCase{Seed: seed}}
	g.Link = newLink(oneOf(g.Rand, 20*ms, 100*ms, 100*ms, 600*ms), oneOf[int](g.Rand, 256e3, 10e6))
	g.Carriers = oneOf(g.Rand, []string{"quic", "tls"}, []string{"quic", "tls"}, []string{"tls"})
	g.Metered = g.oneIn(2)
	g.Windows = oneOf(g.Rand, windowSpec{}, windowSpec{}, windowSpec{10 * sec, sec}, slowWindows)
	g.Heartbeat = oneOf(g.Rand, 0, 0, 0, 10*sec, 5*minute)
	if g.oneIn(12) { // These draws are unused, and keep the scenario of each seed the same.
		g.IntN(2)
	}

	pace := oneOf(g.Rand, 2*sec, 5*sec, 10*sec, 30*sec, minute, 2*minute)
	g.length = max(2*minute, 12*pace)
	for range 1 + g.IntN(maxClients) {
		g.Clients = append(g.Clients, g.client(oneOf(g.Rand, pace, pace, 2*pace)))
	}
	switch g.IntN(8) {
	case 0:
	case 1: // An adopted site answers a fault by moving its devices, which the families of adoption cover.
		g.AdoptsTLS = true
	case 2:
		g.Link.Loss = 0.02
	default:
		for range 1 + g.IntN(3) {
			g.addFault(pace)
		}
	}
	return g.beatCase
}

func (g *beatGenerator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *beatGenerator) client(interval time.Duration) beatClient {
	c := beatClient{Library: oneOf(g.Rand, libraries...).name, Interval: interval}
	c.Begin = firstSession + between(g.Rand, 0, 10*sec)
	c.End = lastLogin + g.length - between(g.Rand, 0, g.length/4)
	c.Linger = oneOf(g.Rand, 0, min(2*interval, 40*sec))
	c.Freezes = g.oneIn(4)
	c.Frozen = oneOf(g.Rand, clientRole, serverRole)
	for r := range c.Traffic {
		if !g.oneIn(3) {
			c.Traffic[r] = g.traffic(interval)
		}
	}
	return c
}

// traffic returns messages that are often due at about the same time as a beat, or just skip one.
func (g *beatGenerator) traffic(interval time.Duration) beatTraffic {
	t := beatTraffic{
		Every:       max(sec, interval*oneOf[time.Duration](g.Rand, 30, 70, 99, 100, 130, 250, 300, 550)/100),
		First:       oneOf(g.Rand, 4*interval, between(g.Rand, 0, 6*interval)),
		Until:       oneOf(g.Rand, never, never, g.length/2),
		Burst:       oneOf(g.Rand, 1, 1, 1, 4),
		Size:        oneOf(g.Rand, 0, 0, 200, 1600),
		IsIrregular: g.oneIn(2),
		IsConfirmed: g.oneIn(2),
		Flushes:     g.oneIn(3),
		InFragments: g.oneIn(4),
		Pause:       oneOf(g.Rand, 0, 0, 0, 20*ms, 200*ms),
	}
	t.FlushAfter = oneOf(g.Rand, 0, 0, t.Every/12)
	return t
}

// addFault adds a fault that is shorter than the clients' margins, about as long, or much longer.
func (g *beatGenerator) addFault(pace time.Duration) {
	f := faultSpec{
		Kind: oneOf(g.Rand, "blackout", "blackout", "blackout", "blackout-one-way", "blackout-one-way", "stall", "loss", "bursts",
			"reordering", "address-change", "udp-blocked", "set-heartbeat", "set-heartbeat"),
		Gateway: g.IntN(2),
		At:      lastLogin + between(g.Rand, 0, g.length*3/4),
		Length:  between(g.Rand, pace/10, oneOf(g.Rand, pace/2, pace/2, 2*pace, 5*pace)),
	}
	g.Faults = append(g.Faults, f)
}
