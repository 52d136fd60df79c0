package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/tools/checker/check"
)

// These tests inject a failure while the checker's clients run both with and without the tunnel. The tunnel
// must break no more connections than the baseline. No message may be lost, duplicated, corrupted or
// reordered, and all traffic must resume.

// acknowledged is MQTT traffic at QoS 1, which most of these tests use.
var acknowledged = traffic{protocol: "mqtt1"}

// A mishapLab is a lab for failure tests, with mosquitto and connected gateways.
type mishapLab struct {
	*lab
	gateways []*gateway
}

func newMishapLab(t *testing.T, sites int) mishapLab {
	l := newLab(t, sites)
	l.broker().mosquitto()
	return mishapLab{l, l.tunnel(tunnelOptions{offload: true})}
}

// undergo runs traffic through a failure, which is over when mishap returns, and checks that
// the traffic resumes intact. A third site, if there is one, must be unaffected.
func (l mishapLab) undergo(mishap func(), all ...traffic) {
	l.t.Helper()
	c := l.check(all...)
	defer c.close()
	if len(l.sites) > 2 {
		defer l.bystander(l.gateways[2])()
	}
	time.Sleep(2 * time.Second) // Let the connections reach their steady state.
	mishap()
	sheaf, plain := c.moved(time.Now())
	observeTime(l.t, "recovery", sheaf, plain)
	c.finish()
}

// wantSameConnection checks that the gateways still use their first connection and compression
// state. A new connection would begin a new epoch on every lane.
func (l mishapLab) wantSameConnection() {
	l.t.Helper()
	for _, g := range l.gateways {
		for _, p := range g.mustStatus().Peers {
			for _, lane := range p.Lanes {
				if lane.Epochs != 1 {
					l.t.Errorf("%s: the %s lane to %s is in epoch %d: %s", g.name, lane.Class, p.Name, lane.Epochs, lane.Ended)
				}
			}
		}
	}
}

// bystander starts traffic at a site that the failure must not affect. The returned function stops it, and
// checks that it was intact and that the lanes are still in their first epoch.
func (l *lab) bystander(g *gateway) (end func()) {
	run, err := traffic{protocol: "mqtt1", subscribers: 2}.start(g.site, g.site.host)
	if err != nil {
		l.t.Fatal(err)
	}
	return func() {
		defer run.Close()
		r := run.Finish(time.Minute)
		wantFaultless(l.t, r)
		wantNothingLost(l.t, g)
		observeTime(l.t, "worst latency at another site", r.Latency.Max, 0)
		if r.Latency.Max > hangGuard {
			l.t.Errorf("another site's traffic hung for %v", r.Latency.Max)
		}
	}
}

// blackout cuts the clients' site off the WAN for a time. It returns the time just before
// the link is restored.
func (l *lab) blackout(length time.Duration) (end time.Time) {
	l.wan.ip("link set " + l.clients().port + " nomaster")
	time.Sleep(length)
	end = time.Now()
	l.wan.ip("link set " + l.clients().port + " master br0")
	return end
}

// deafen drops all IP packets that reach the site's gateway from the WAN, for the given time.
func (s *site) deafen(length time.Duration) {
	s.gw.run("nft", `add table inet deaf; add chain inet deaf in { type filter hook prerouting priority -300; };
		add rule inet deaf in iifname "wan0" drop`)
	time.Sleep(length)
	s.gw.run("nft", "delete table inet deaf")
}

// restart ends gateways by a signal, and starts them after a pause.
func restart(by syscall.Signal, pause time.Duration, gateways ...*gateway) {
	for _, g := range gateways {
		g.end(by)
	}
	time.Sleep(pause)
	for _, g := range gateways {
		g.start()
	}
}

// freeze stops the process for a time.
func (p *process) freeze(length time.Duration) {
	_ = p.cmd.Process.Signal(syscall.SIGSTOP)
	time.Sleep(length)
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
}

// Traffic resumes after an outage in both directions, without a new handshake.
func TestBlackout(t *testing.T) {
	concurrently(t)
	for _, seconds := range []time.Duration{1, 5, 30, 120} {
		t.Run(fmt.Sprintf("%ds", seconds), func(t *testing.T) {
			if seconds < 120 {
				sideBySide(t)
			} else {
				concurrently(t) // The longest case does not wait for a turn.
			}
			l := newMishapLab(t, 3)
			l.undergo(func() { l.blackout(seconds * time.Second) }, acknowledged)
			l.wantSameConnection()
		})
	}
}

// Traffic resumes without a new handshake after a 5 s outage in one direction.
func TestOneWayBlackout(t *testing.T) {
	atEitherSite(t, func(l mishapLab, g *gateway) {
		l.undergo(func() { g.site.deafen(5 * time.Second) }, acknowledged)
		l.wantSameConnection()
	})
}

// atEitherSite runs a failure test against each of the two gateways. When the clients' gateway fails, a third
// site must be unaffected.
func atEitherSite(t *testing.T, test func(mishapLab, *gateway)) {
	concurrently(t)
	for i, name := range []string{"clients", "broker"} {
		t.Run(name, func(t *testing.T) {
			sideBySide(t)
			l := newMishapLab(t, 3-i)
			test(l, l.gateways[i])
		})
	}
}

// downtime is how long a gateway stays down in a restart.
const downtime = 500 * time.Millisecond

// A gateway is killed and comes back.
func TestRestart(t *testing.T) { testRestart(t, syscall.SIGKILL) }

// Traffic resumes after a gateway shuts down cleanly and restarts.
func TestCleanRestartInTraffic(t *testing.T) { testRestart(t, syscall.SIGTERM) }

func testRestart(t *testing.T, by syscall.Signal) {
	atEitherSite(t, func(l mishapLab, g *gateway) {
		l.undergo(func() { restart(by, downtime, g) }, acknowledged)
	})
}

// Both gateways are killed at once and come back.
func TestKillBoth(t *testing.T) {
	sideBySide(t)
	l := newMishapLab(t, 2)
	l.undergo(func() { restart(syscall.SIGKILL, downtime, l.gateways...) }, acknowledged)
}

// A gateway stands still for 5 s, by SIGSTOP. Its peer treats that as an outage.
func TestStopped(t *testing.T) {
	atEitherSite(t, func(l mishapLab, g *gateway) {
		l.undergo(func() { g.freeze(5 * time.Second) }, acknowledged)
		l.wantSameConnection()
	})
}

// The gateways are killed alternately, each time as soon as all traffic has resumed.
func TestHundredKills(t *testing.T) {
	concurrently(t) // This long test starts first.
	l := newMishapLab(t, 2)
	c := l.check(acknowledged)
	defer c.close()
	var took []time.Duration
	for i := range 100 {
		restart(syscall.SIGKILL, 50*time.Millisecond, l.gateways[i%2])
		sheaf, _ := c.moved(time.Now())
		took = append(took, sheaf)
		time.Sleep(100 * time.Millisecond) // A new RTT sample resets the hosts' retransmission backoff.
	}
	sheaf, _ := c.finish()
	wantFaultless(t, sheaf)
	observeTime(t, "median recovery", check.NewQuantiles(took).P50, 0)
}

// The broker saves its sessions and restarts. Connections break as they do without the tunnel, the clients
// reconnect, and the lanes are unaffected.
func TestBrokerRestart(t *testing.T) {
	sideBySide(t)
	l := mishapLab{lab: newLab(t, 2)}
	start := func() *process {
		return l.broker().mosquittoWith(nil, "persistence true", "persistence_location "+l.dir+"/")
	}
	broker := start()
	l.gateways = l.tunnel(tunnelOptions{offload: true})
	defer wantNothingLost(t, l.gateways...)
	l.undergo(func() {
		broker.end(syscall.SIGTERM)
		time.Sleep(time.Second)
		broker = start()
	}, acknowledged)
}

// A gatedConn is not read while its gate is locked.
type gatedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c gatedConn) Read(b []byte) (int, error) {
	c.gate.RLock()
	conn := c.Conn
	c.gate.RUnlock()
	return conn.Read(b)
}

// A subscriber stops reading until 5 s after its TCP window has closed. It does not block the other flows on
// its lane, and it receives every message afterwards.
func TestSlowReader(t *testing.T) {
	sideBySide(t)
	l := newMishapLab(t, 2)
	defer wantNothingLost(t, l.gateways...)
	var gate sync.RWMutex
	c := l.check(traffic{protocol: "mqtt1", subscribers: 3, padding: 16_000, oneWay: true, first: func(c net.Conn) net.Conn {
		_ = c.(*net.TCPConn).SetReadBuffer(64 << 10) // less than the 20 messages that mosquitto has in flight
		return gatedConn{c, &gate}
	}})
	defer c.close()
	func() {
		gate.Lock()
		defer gate.Unlock()
		eventually(t, hangGuard, func() string {
			time.Sleep(time.Second)
			out := l.broker().lan.run("ss", "-Htno", "dst", l.clients().host4.String())
			return missingUnless(strings.Contains(out, "persist"), "the window is not closed: "+out)
		})
		time.Sleep(5 * time.Second)
		closed := time.Now()
		eventually(t, hangGuard, func() string {
			others := c.sheaf[0].History()
			others.Subscribers = others.Subscribers[1:]
			_, ok := others.MovedAgain(closed)
			return missingUnless(ok, "the other subscribers wait for the slow one")
		})
	}()
	c.moved(time.Now())
	c.finish()
}

// Every protocol of the checker survives a series of failures on a link with 2 % loss. Finally, one
// subscriber per protocol disconnects and resumes its session.
func TestEveryProtocol(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	l.broker().nats()
	l.broker().redis()
	l.broker().rabbitmq("heartbeat = 0")
	defer l.relay(wire{Delay: 10 * time.Millisecond, Loss: 0.02})()
	gateways := l.tunnel(tunnelOptions{offload: true})
	connected, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	var all []traffic
	for _, name := range slices.Sorted(maps.Keys(check.Protocols)) {
		all = append(all, traffic{protocol: name, subscribers: 3, every: 500 * time.Millisecond, first: func(c net.Conn) net.Conn {
			if connected.Err() == nil {
				context.AfterFunc(connected, func() { c.Close() })
			}
			return c
		}})
	}
	c := l.check(all...)
	defer c.close()
	for _, mishap := range []func(){
		func() { restart(syscall.SIGKILL, downtime, gateways[0]) },
		func() { l.clients().deafen(4 * time.Second) },
		func() { restart(syscall.SIGTERM, downtime, gateways[1]) },
		func() { gateways[1].freeze(4 * time.Second) },
		func() { restart(syscall.SIGKILL, downtime, gateways...) },
		hangUp,
	} {
		mishap()
		sheaf, plain := c.moved(time.Now())
		t.Logf("all moved again after %v, plain after %v", sheaf.Round(time.Millisecond), plain.Round(time.Millisecond))
		time.Sleep(2 * time.Second)
	}
	c.moved(time.Now())
	c.finish()
}
