//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/internal/testbed/sites"
)

// mqttLibraries use MQTT over TCP, whose pings the gateways handle apart from those of the other libraries.
var mqttLibraries = []*library{
	{"paho", mqttProtocol, minute, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d, reset: byBoth, answerWithin: d}, 0), {silenceLimit: d * 3 / 2}}
	}},
}

// A natSite has three clients of one library. A NAT is in front of the gateway that opens the tunnel.
type natSite struct {
	*beatTrial
	behindNAT role
}

// natInterval is the time between the clients' keepalives, and natFaultAt is when those have stayed off the link for long.
const natInterval, natFaultAt = 10 * sec, 6 * minute

func newNATSite(t *testing.T, l *library, behindNAT role, traffic [2]beatTraffic) natSite {
	c := &beatCase{Seed: number(t, "SEED", 0), Link: newLink(sites.RTT, 10e6), Carriers: []string{"quic", "tls"}, Metered: true}
	for i := range time.Duration(3) {
		c.Clients = append(c.Clients, beatClient{
			Library: l.name, Interval: natInterval, Begin: firstSession + i*3*sec, End: natFaultAt + 4*minute, Traffic: traffic,
		})
	}
	return natSite{newBeatTrial(t, c), behindNAT}
}

func (n natSite) plan() *plan {
	p := n.splitPlan()
	p.configure = func(s *site, c *engine.Config) {
		n.configure(s, c)
		c.Keepalive = optional(time.Hour) // A metered link reaches a long interval by itself, but only slowly.
		c.Listen = fmt.Sprint(":", gatewayPort)
		c.Peers[0].Endpoint = ""
		if s.number == int(n.behindNAT) {
			c.Listen = ""
			c.Peers[0].Endpoint = netip.AddrPortFrom(gatewayAddr(s.other().number), gatewayPort).String()
		}
	}
	return p
}

// loseMapping gives the initiator a new address, two seconds after the gateways' next packet.
func (n natSite) loseMapping(w *world) {
	w.sleepUntil(natFaultAt)
	before := read(w, &w.offered)
	w.await("a packet", 2*minute, func() bool { return read(w, &w.offered) > before })
	time.Sleep(2 * sec)

	uplink := w.sites[n.behindNAT].uplink
	w.locked(func() { uplink.outer = uplink.outer.Next() })
}

// command sends a message to each host behind the NAT, and returns how long those take.
func (n natSite) command(w *world) time.Duration {
	random := rand.New(rand.NewPCG(n.Seed, 0))
	n.locked(func() {
		for _, c := range n.conns {
			c.hosts[n.behindNAT.other()].publishLocked(&beatTraffic{IsConfirmed: true}, random)
		}
	})
	return w.await("the commands", 2*minute, func() (haveArrived bool) {
		n.locked(func() {
			haveArrived = !slices.ContainsFunc(n.conns, func(c *beatConn) bool { return c.hosts[n.behindNAT].received == 0 })
		})
		return haveArrived
	})
}

// mayPingAcrossLink reports whether a host's ping can need the other host's own answer if it follows a message. That
// answer then waits for the heartbeat, as the message does.
func (l *library) mayPingAcrossLink(r role) bool {
	isPing := func(t beatTimer) bool { return t.every == natInterval && t.answerWithin > 0 }
	beats := l.timers(natInterval)[r].beats
	return !slices.Contains(mqttLibraries, l) && slices.ContainsFunc(beats[:], isPing)
}

// forEachNATSite runs a test for each library, with its clients at the site and behind the hub.
func forEachNATSite(t *testing.T, test func(t *testing.T, l *library, behindNAT role)) {
	for _, l := range sample(len(libraries), slices.Concat(mqttLibraries, libraries)) {
		for _, behindNAT := range []role{clientRole, serverRole} {
			t.Run(fmt.Sprintf("%s/%v-behind-nat", l.name, behindNAT), func(t *testing.T) { test(t, l, behindNAT) })
		}
	}
}

func TestLostMappingDropsNobody(t *testing.T) {
	s := newSimulator(t)
	forEachNATSite(t, func(t *testing.T, l *library, behindNAT role) {
		site := newNATSite(t, l, behindNAT, [2]beatTraffic{})
		site.observe = func(w *world) {
			site.loseMapping(w)
			if l.mayPingAcrossLink(behindNAT.other()) {
				return
			}
			if took := site.command(w); took < 50*sec {
				t.Errorf("the commands took %v, want them to wait for the heartbeat", took)
			}
		}
		s.judge(t, site.beatTrial, site.plan(), replayOf(t))
	})
}

// The replies to regular commands end with the mapping, but that is no sign of a dead link.
func TestLostMappingAmongRegularCommands(t *testing.T) {
	s := newSimulator(t)
	forEachNATSite(t, func(t *testing.T, l *library, behindNAT role) {
		if l.mayPingAcrossLink(behindNAT.other()) {
			return
		}
		for _, every := range sweep(4, []time.Duration{14500 * ms, 3 * sec, 7 * sec, 22 * sec, 35 * sec}) {
			var traffic [2]beatTraffic
			traffic[behindNAT.other()] = beatTraffic{First: 3 * minute, Every: every, Until: never, IsConfirmed: true}
			site := newNATSite(t, l, behindNAT, traffic)
			site.Clients[1].Traffic = [2]beatTraffic{}
			site.Clients[2].Traffic = [2]beatTraffic{}
			site.observe = site.loseMapping
			s.judge(t, site.beatTrial, site.plan(), replayOf(t))
		}
	})
}

// If the link is dead and not only the mapping, neither end waits for the heartbeat to miss a device that publishes.
func TestDeadLinkSoonEndsPublishers(t *testing.T) {
	s := newSimulator(t)
	for _, name := range []string{"paho", "rhea-activemq"} {
		t.Run(name, func(t *testing.T) {
			var traffic [2]beatTraffic
			traffic[clientRole] = beatTraffic{First: 3 * minute, Every: 2 * sec, Until: never}
			site := newNATSite(t, libraryNamed(name), clientRole, traffic)
			site.observe = func(w *world) {
				w.sleepUntil(natFaultAt)
				w.strike("blackout", 0, 2*minute)
			}
			s.check(t, site.plan())

			for _, c := range site.conns {
				for _, h := range c.hosts {
					if took := h.endedAt - natFaultAt; h.failure == nil || took > 5*natInterval {
						t.Errorf("the %v of %v has ended %v after the link, with %v, want a timeout within %v", h.role, c, took, h.failure, 5*natInterval)
					}
				}
			}
		})
	}
}
