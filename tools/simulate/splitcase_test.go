//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/sites"
)

// overBothTransports runs a test for each transport. The plan has long windows and no devices yet.
func overBothTransports(t *testing.T, link sites.Link, test func(*testing.T, *simulator, *splitPlan)) {
	s := newSimulator(t)
	for _, carrier := range []string{"quic", "tls"} {
		t.Run(carrier, func(t *testing.T) {
			for _, seed := range seeds(t, 1) {
				p := &splitPlan{plan: scripted(seed, link), windows: longWindows, slack: sec + 2*link.RTT()}
				p.carriers = []string{carrier}
				test(t, s, p)
			}
		})
	}
}

// steadyDevice completes a device that keeps one connection from 5 s until the given time.
func steadyDevice(d device, until time.Duration) device {
	d.begin, d.until, d.keepalive, d.ending = 5*sec, until, minute, disconnects
	return d
}

// longest returns the longest time between the entries of two of a connection's lists.
func longest(from, to []time.Duration) (most time.Duration) {
	for i := range min(len(from), len(to)) {
		most = max(most, to[i]-from[i])
	}
	return most
}

// The link is otherwise idle, so no later frame reveals the loss.
func TestSplitRepairsLossesWithinRoundTrips(t *testing.T) {
	skipIfShort(t)
	const rtt, every, trips = 200 * ms, 20 * sec, 5
	for name, test := range map[string]struct {
		device
		site  int           // site is the one whose datagram is lost.
		after time.Duration // after is when that leaves, from the time of the PUBLISH.
	}{
		"urgent message": {device{topic: urgentTopic}, 0, 0},
		"urgent command": {device{topic: urgentTopic, down: true}, 1, 0},
		"QoS 1 message":  {device{qos: 1}, 0, longWindows.confirm},
		"broker's reply": {device{qos: 1}, 1, longWindows.confirm + rtt/2},
		"client's reply": {device{qos: 1, down: true}, 0, longWindows.confirm + rtt/2},
	} {
		t.Run(name, func(t *testing.T) {
			overBothTransports(t, newLink(rtt, 1e6), func(t *testing.T, s *simulator, p *splitPlan) {
				test.name, test.every = "device", every
				d := steadyDevice(test.device, 4*every)
				for at := d.begin + every; at < d.until; at += every {
					p.faults = append(p.faults, fault{kindNamed("blackout-one-way"), at + test.after - ms, 60 * ms, test.site, 1})
				}
				p.devices = []device{d}
				struck := s.check(t, p.build()).struck
				c := p.connections[0]
				took := max(longest(c.sentAt, c.receivedAt), longest(c.sentAt, c.ackedAt)-rtt/2) - p.allowance(&d) - rtt/2
				t.Logf("%d packets lost, repaired after %v", struck, took.Round(ms))
				if struck < len(p.faults) || took < rtt/2 || took > trips*rtt {
					missTarget(t, "want a loss in each of %d messages that costs at most %d round trips", len(p.faults), trips)
				}
			})
		})
	}
}

func TestSplitUrgentMessageOvertakesATransfer(t *testing.T) {
	skipIfShort(t)
	for _, down := range []bool{false, true} {
		t.Run(fmt.Sprint("down=", down), func(t *testing.T) {
			// The transfer of 300 kB takes about 40 s, and the link's queue holds 2 s of it, or 5 s over TLS.
			overBothTransports(t, newLink(200*ms, 64e3), func(t *testing.T, s *simulator, p *splitPlan) {
				if p.carriers[0] == "tls" {
					// gVisor's TCP recovers from an overflow so slowly that it would halve the link's rate.
					p.link.Queue = socketBuffer * 5 / 4
				}
				p.slack, p.devices = minute, []device{
					steadyDevice(device{name: "transfer", down: down, qos: 1, noise: 30e3, every: sec}, 15*sec+ms),
					steadyDevice(device{name: "alarm", down: down, topic: urgentTopic, every: 1700 * ms}, 35*sec),
				}
				s.check(t, p.build())
				transfer, alarm := p.of("transfer")[0], p.of("alarm")[0]
				behind, took := longest(transfer.sentAt, transfer.receivedAt), longest(alarm.sentAt, alarm.receivedAt)
				t.Logf("the transfer was up to %v behind, and an alarm took up to %v", behind.Round(ms), took.Round(ms))
				limit := sec
				if p.carriers[0] == "tls" { // TCP fills the link's queue with its whole window.
					limit += p.link.TransmissionTime(socketBuffer / 2)
				}
				if behind < 20*sec || took > limit {
					missTarget(t, "want at least 20 s and at most %v", limit)
				}
			})
		})
	}
}

// The broker's answers to the hub's pings wait behind the backlog for several keepalives.
func TestSplitBackloggedSubscriberKeepsItsConnection(t *testing.T) {
	skipIfShort(t)
	overBothTransports(t, newLink(200*ms, 64e3), func(t *testing.T, s *simulator, p *splitPlan) {
		d := steadyDevice(device{name: "display", down: true, noise: 1000, every: 30 * ms}, 15*sec)
		d.keepalive = 10 * sec
		p.slack, p.devices = 2*minute, []device{d}
		s.check(t, p.build())
		if c := p.connections[0]; longest(c.sentAt, c.receivedAt) < 3*d.keepalive {
			t.Errorf("the backlog lasted only %v", longest(c.sentAt, c.receivedAt))
		}
	})
}

// busyDevices returns devices that keep data in flight in both directions until the given time.
func busyDevices(until time.Duration) []device {
	return []device{
		steadyDevice(device{name: "upload", qos: 1, noise: 3000, every: 200 * ms}, until),
		steadyDevice(device{name: "download", down: true, noise: 3000, every: 200 * ms}, until),
		steadyDevice(device{name: "meter", every: 300 * ms}, until),
	}
}

func TestSplitIsSlowedByARateLimitWithoutLoss(t *testing.T) {
	skipIfShort(t)
	for name, rate := range map[string]config.Rate{"bytes": {Bytes: 5000}, "packets": {Packets: 6}} {
		t.Run(name, func(t *testing.T) {
			overBothTransports(t, newLink(100*ms, 10e6), func(t *testing.T, s *simulator, p *splitPlan) {
				// Each direction offers 150 kB in 10 s, which is three times what the limit allows.
				p.configure = func(_ *site, c *engine.Config) { c.Rate = rate }
				p.slack, p.devices = minute, busyDevices(15*sec)
				s.check(t, p.build())
				for _, c := range p.connections {
					if behind := longest(c.sentAt, c.receivedAt); c.noise > 0 && behind < 8*sec {
						t.Errorf("%v was only %v behind, so the limit did not apply", c, behind)
					}
				}
			})
		})
	}
}

// While messages flow, client and broker time out less than a keepalive later than without sheaf. On an
// idle connection, they do so after 1.5 heartbeats without the link. So does the broker of a client that only receives,
// because the hub's messages also go unanswered if a NAT has forgotten the tunnel.
func TestSplitLongOutageFiresTheWills(t *testing.T) {
	const cut, length, keepalive = 30 * sec, 4 * minute, 10 * sec
	const latestIfIdle = cut + 3*heartbeat/2 + 2*keepalive
	overBothTransports(t, newLink(100*ms, 1e6), func(t *testing.T, s *simulator, p *splitPlan) {
		p.slack, p.faults = minute, []fault{{kindNamed("blackout"), cut, length, 0, 1}}
		p.devices = []device{{name: "meter", every: sec}, {name: "display", every: sec, down: true}, {name: "idle"}}
		for i, d := range p.devices {
			p.devices[i] = steadyDevice(d, cut+length+2*minute)
			p.devices[i].keepalive = keepalive
		}
		s.check(t, p.build())
		for _, d := range p.devices {
			c := p.of(d.name)[0]
			earliest, latest := cut+heartbeat, latestIfIdle
			if d.every > 0 {
				earliest, latest = cut+keepalive, cut+3*keepalive
			}
			if c.failure == nil || c.cause == nil || min(c.endedAt, c.closedAt) < earliest {
				t.Errorf("%v: the client saw %v at %v, and the broker %v at %v", c, c.failure, c.endedAt, c.cause, c.closedAt)
			}
			atMost(t, "seconds until the client "+d.name+" has noticed", (c.endedAt - cut).Seconds(), (latest - cut).Seconds())
			if d.down {
				latest = latestIfIdle
			}
			atMost(t, "seconds until the broker has missed "+d.name, (c.closedAt - cut).Seconds(), (latest - cut).Seconds())
		}
	})
}

func TestSplitObeysPeerSettings(t *testing.T) {
	prefixes := func(text string) engine.Prefixes { return engine.Prefixes{{Prefix: netip.MustParsePrefix(text)}} }
	const broker4, broker6 = "10.1.0.1:1883", "[fd01::1]:1883"
	for name, test := range map[string]struct {
		site   int
		change func(*engine.Peer)
		// sources maps each server to the address from which the broker must see its client. It is "" if
		// the client must not reach the broker.
		sources map[string]string
	}{
		"reach":   {1, func(p *engine.Peer) { p.Reach = []string{"10.1.0.1:8883", broker6} }, map[string]string{broker4: "", broker6: "fd00::1"}},
		"allowed": {1, func(p *engine.Peer) { p.Allowed = p.Allowed[:1] }, map[string]string{broker4: "10.0.0.1", broker6: ""}},
		"map at the hub": {1, func(p *engine.Peer) {
			p.Allowed, p.Map = prefixes("10.9.0.0/16"), map[string]string{"10.0.0.0/16": "10.9.0.0/16"}
		}, map[string]string{broker4: "10.9.0.1"}},
		"map at the site": {0, func(p *engine.Peer) {
			p.Allowed, p.Map = prefixes("10.8.0.0/16"), map[string]string{"10.1.0.0/16": "10.8.0.0/16"}
		}, map[string]string{"10.8.0.1:1883": "10.0.0.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			p := &splitPlan{plan: scripted(number(t, "SEED", 0), newLink(50*ms, 1e6)), windows: defaultWindows, slack: sec}
			p.configure = func(s *site, c *engine.Config) {
				if s.number == test.site {
					test.change(&c.Peers[0])
				}
			}
			for server, source := range test.sources {
				d := device{name: server, server: netip.MustParseAddrPort(server), refused: source == "", qos: 1, every: sec}
				p.devices = append(p.devices, steadyDevice(d, 10*sec))
			}
			newSimulator(t).check(t, p.build())
			for server, source := range test.sources {
				if source == "" {
					continue
				}
				if c := p.of(server)[0]; c.from.Addr().String() != source {
					t.Errorf("the broker sees %v from %v, want %s", c, c.from, source)
				}
			}
		})
	}
}
