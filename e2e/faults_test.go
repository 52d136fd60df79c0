//go:build linux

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

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
)

// These tests inject a failure while the checker's clients run both with and without the tunnel. The tunnel
// must break no more connections than the baseline. No message may be lost, duplicated, corrupted or
// reordered, and all traffic must resume.

// acknowledged is MQTT traffic at QoS 1, which most of these tests use.
var acknowledged = traffic{protocol: "mqtt1"}

// A faultLab is a lab for failure tests, with mosquitto and connected gateways.
type faultLab struct {
	*lab.Lab
	gateways []*lab.Gateway
}

func newFaultLab(t *testing.T, sites int) faultLab {
	l := lab.New(t, sites)
	l.Broker().StartMosquitto()
	return faultLab{l, l.Tunnel(lab.TunnelOptions{Offload: true})}
}

// runFault runs traffic through a failure, which is over when fault returns, and checks that
// the traffic resumes intact. A third site, if there is one, must be unaffected.
func (l faultLab) runFault(fault func(), all ...traffic) {
	l.T.Helper()
	c := startChecked(l.Lab, all...)
	defer c.close()
	if len(l.Sites) > 2 {
		defer bystander(l.Lab, l.gateways[2])()
	}
	time.Sleep(2 * time.Second) // Let the connections reach their steady state.
	fault()
	sheaf, plain := c.awaitProgress(time.Now())
	lab.ObserveTime(l.T, "recovery", sheaf, plain)
	c.finish()
}

// wantSameConnection checks that the gateways still use their first connection and compression
// state. A new connection would begin a new epoch on every lane.
func (l faultLab) wantSameConnection() {
	l.T.Helper()
	for _, g := range l.gateways {
		for _, p := range g.MustStatus().Peers {
			for _, lane := range p.Lanes {
				if lane.Epochs != 1 {
					l.T.Errorf("%s: the %s lane to %s is in epoch %d: %s", g.Name, lane.Class, p.Name, lane.Epochs, lane.Ended)
				}
			}
		}
	}
}

// bystander starts traffic at a site that the failure must not affect. The returned function stops it, and
// checks that it was intact and that the lanes are still in their first epoch.
func bystander(l *lab.Lab, g *lab.Gateway) (end func()) {
	run, err := traffic{protocol: "mqtt1", subscribers: 2}.start(g.Site, g.Site.Host)
	if err != nil {
		l.T.Fatal(err)
	}
	return func() {
		defer run.Close()
		r := run.Finish(time.Minute)
		lab.WantFaultless(l.T, r)
		lab.WantNothingLost(l.T, g)
		lab.ObserveTime(l.T, "worst latency at another site", r.Latency.Max, 0)
		if r.Latency.Max > lab.HangGuard {
			l.T.Errorf("another site's traffic hung for %v", r.Latency.Max)
		}
	}
}

// restart ends gateways by a signal, and starts them after a pause.
func restart(by syscall.Signal, pause time.Duration, gateways ...*lab.Gateway) {
	for _, g := range gateways {
		g.Stop(by)
	}
	time.Sleep(pause)
	for _, g := range gateways {
		g.Start()
	}
}

// Traffic resumes after an outage in both directions, without a new handshake.
func TestBlackout(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, seconds := range []time.Duration{1, 5, 30, 120} {
		t.Run(fmt.Sprintf("%ds", seconds), func(t *testing.T) {
			if seconds < 120 {
				lab.Parallel(t)
			} else {
				lab.ParallelUnlimited(t) // The longest case does not wait for a turn.
			}
			l := newFaultLab(t, 3)
			l.runFault(func() { l.Blackout(seconds * time.Second) }, acknowledged)
			l.wantSameConnection()
		})
	}
}

// Traffic resumes without a new handshake after a 5 s outage in one direction.
func TestOneWayBlackout(t *testing.T) {
	atEitherSite(t, func(l faultLab, g *lab.Gateway) {
		l.runFault(func() { g.Site.DropInbound(5 * time.Second) }, acknowledged)
		l.wantSameConnection()
	})
}

// atEitherSite runs a failure test against each of the two gateways. When the clients' gateway fails, a third
// site must be unaffected.
func atEitherSite(t *testing.T, test func(faultLab, *lab.Gateway)) {
	lab.ParallelUnlimited(t)
	for i, name := range []string{"clients", "broker"} {
		t.Run(name, func(t *testing.T) {
			lab.Parallel(t)
			l := newFaultLab(t, 3-i)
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
	atEitherSite(t, func(l faultLab, g *lab.Gateway) {
		l.runFault(func() { restart(by, downtime, g) }, acknowledged)
	})
}

// Both gateways are killed at once and come back.
func TestKillBoth(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 2)
	l.runFault(func() { restart(syscall.SIGKILL, downtime, l.gateways...) }, acknowledged)
}

// A gateway stands still for 5 s, by SIGSTOP. Its peer treats that as an outage.
func TestStopped(t *testing.T) {
	atEitherSite(t, func(l faultLab, g *lab.Gateway) {
		l.runFault(func() { g.Freeze(5 * time.Second) }, acknowledged)
		l.wantSameConnection()
	})
}

// The gateways are killed alternately, each time as soon as all traffic has resumed.
func TestHundredKills(t *testing.T) {
	lab.ParallelUnlimited(t) // This long test starts first.
	l := newFaultLab(t, 2)
	c := startChecked(l.Lab, acknowledged)
	defer c.close()
	var took []time.Duration
	for i := range 100 {
		restart(syscall.SIGKILL, 50*time.Millisecond, l.gateways[i%2])
		sheaf, _ := c.awaitProgress(time.Now())
		took = append(took, sheaf)
		time.Sleep(100 * time.Millisecond) // A new RTT sample resets the hosts' retransmission backoff.
	}
	sheaf, _ := c.finish()
	lab.WantFaultless(t, sheaf)
	lab.ObserveTime(t, "median recovery", check.NewQuantiles(took).P50, 0)
}

// The broker saves its sessions and restarts. Connections break as they do without the tunnel, the clients
// reconnect, and the lanes are unaffected.
func TestBrokerRestart(t *testing.T) {
	lab.Parallel(t)
	l := faultLab{Lab: lab.New(t, 2)}
	start := func() *lab.Process {
		return l.Broker().StartMosquittoWith(nil, "persistence true", "persistence_location "+l.Dir+"/")
	}
	broker := start()
	l.gateways = l.Tunnel(lab.TunnelOptions{Offload: true})
	defer lab.WantNothingLost(t, l.gateways...)
	l.runFault(func() {
		broker.Stop(syscall.SIGTERM)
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
	lab.Parallel(t)
	l := newFaultLab(t, 2)
	defer lab.WantNothingLost(t, l.gateways...)
	var gate sync.RWMutex
	c := startChecked(l.Lab, traffic{protocol: "mqtt1", subscribers: 3, padding: 16_000, oneWay: true, first: func(c net.Conn) net.Conn {
		_ = c.(*net.TCPConn).SetReadBuffer(64 << 10) // less than the 20 messages that mosquitto has in flight
		return gatedConn{c, &gate}
	}})
	defer c.close()
	func() {
		gate.Lock()
		defer gate.Unlock()
		lab.Eventually(t, lab.HangGuard, func() string {
			time.Sleep(time.Second)
			out := l.Broker().LAN.Run("ss", "-Htno", "dst", l.Clients().Host4.String())
			return lab.MissingUnless(strings.Contains(out, "persist"), "the window is not closed: "+out)
		})
		time.Sleep(5 * time.Second)
		closed := time.Now()
		lab.Eventually(t, lab.HangGuard, func() string {
			others := c.sheaf[0].History()
			others.Subscribers = others.Subscribers[1:]
			_, ok := others.MovedAgain(closed)
			return lab.MissingUnless(ok, "the other subscribers wait for the slow one")
		})
	}()
	c.awaitProgress(time.Now())
	c.finish()
}

// Every protocol of the checker survives a series of failures on a link with 2 % loss. Finally, one
// subscriber per protocol disconnects and resumes its session.
func TestEveryProtocol(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	l.Broker().StartNATS()
	l.Broker().StartRedis()
	l.Broker().StartRabbitMQ("heartbeat = 0")
	defer l.Relay(lab.Link{Delay: 10 * time.Millisecond, Loss: 0.02})()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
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
	c := startChecked(l, all...)
	defer c.close()
	for _, fault := range []func(){
		func() { restart(syscall.SIGKILL, downtime, gateways[0]) },
		func() { l.Clients().DropInbound(4 * time.Second) },
		func() { restart(syscall.SIGTERM, downtime, gateways[1]) },
		func() { gateways[1].Freeze(4 * time.Second) },
		func() { restart(syscall.SIGKILL, downtime, gateways...) },
		hangUp,
	} {
		fault()
		sheaf, plain := c.awaitProgress(time.Now())
		t.Logf("all moved again after %v, plain after %v", sheaf.Round(time.Millisecond), plain.Round(time.Millisecond))
		time.Sleep(2 * time.Second)
	}
	c.awaitProgress(time.Now())
	c.finish()
}
