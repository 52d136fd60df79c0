//go:build linux

package simulate

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
)

// A server greets each connection with the path that it has taken.
const viaTunnel, viaDirect = "T", "D"

// An adoption is a site whose device has two paths to one server. Its gateway cannot dial directly, as in the slim
// build, and so selects one path for the server. The direct path does not share the link's faults.
// The router applies the gateway's rules in both directions, as one with strict rp_filter does.
//
//	device --- router --- site gateway ~~~ hub --- server
//	             +---------------------------------+
type adoption struct {
	*world
	t              *testing.T
	server         netip.AddrPort
	entries        []string // entries is the hub's list of adopted servers.
	device, direct *host
	behindHub      *tcpListener // behindHub is the server as the hub reaches it.

	// paths has the path of each connection of the subscriber, and connected is set while the last one is open.
	paths     string
	connected bool
}

// runAdoption runs a script on a metered link, once the subscriber is in the tunnel.
func runAdoption(t *testing.T, script func(*adoption)) {
	s := newSimulator(t)
	for _, mode := range []struct{ split, ipv6 bool }{{true, false}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", mode), func(t *testing.T) {
			a := &adoption{t: t, server: netip.AddrPortFrom(lanAddr(1, 0, mode.ipv6), 1883)}
			a.entries = []string{a.server.String()}
			p := scripted(0, newLink(100*ms, 1e6))
			p.ownBroker, p.profile, p.adopts, p.configure, p.bug = true, "metered", true, a.configure, a.fromGateway
			if mode.split {
				p.split = new(config.Split)
			}
			p.script = func(w *world) {
				a.start(w, mode.ipv6)
				defer a.device.close()
				defer a.direct.close()
				ctx, cancel := context.WithCancel(w.ctx)
				defer time.Sleep(minute)
				defer cancel()
				time.Sleep(firstSession)
				go a.subscribe(ctx)
				a.awaitPaths(viaTunnel, 5*sec)
				if split := w.sites[0].status().Split; mode.split && split.Connections != 1 {
					t.Errorf("split mode has %d connections", split.Connections)
				}
				script(a)
			}
			s.check(t, p)
		})
	}
}

func (a *adoption) configure(s *site, c *engine.Config) {
	if s.isHub {
		c.Sites = &config.Sites{Adopt: a.entries}
	} else {
		c.SettingsFrom, c.Peers[0].Allowed = c.Peers[0].Name, subnets(2) // The site has no route to the server.
	}
}

func (a *adoption) start(w *world, ipv6 bool) {
	device := newHost(func(packet []byte) { time.AfterFunc(ms, func() { a.route(packet) }) }, lanAddr(0, 0, ipv6))
	w.locked(func() { a.world, a.device = w, device })
	a.direct = newHost(func(packet []byte) {
		time.AfterFunc(100*ms, func() {
			if from, to, _ := dissect(packet); !a.sites[0].steers(to, from) {
				a.device.receive(packet)
			}
		})
	}, a.server.Addr())
	go serveEchoes(a.direct.listen(a.server.Port(), func(io.Closer) {}), viaDirect)

	centre := newLAN(w.sites[1])
	server := centre.boot(a.server.Addr())
	w.locked(func() { w.sites[1].lanHost = server })
	a.behindHub = server.listen(a.server.Port(), func(io.Closer) {})
	go serveEchoes(a.behindHub, viaTunnel)
}

func serveEchoes(l *tcpListener, greeting string) {
	for {
		c, err := l.AcceptTCP()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			_, _ = io.WriteString(c, greeting)
			_, _ = io.Copy(c, c)
		}()
	}
}

// route passes on a packet of the device.
func (a *adoption) route(packet []byte) {
	if from, to, _ := dissect(packet); !a.sites[0].steers(from, to) {
		time.AfterFunc(100*ms, func() { a.direct.receive(packet) })
		return
	}
	a.locked(func() {
		if p := a.sites[0].process; p != nil && !p.closed && len(p.device) < deviceQueue {
			p.device <- packet
		}
	})
}

// fromGateway takes the packets that the gateways deliver, which include resets that no host has sent.
func (a *adoption) fromGateway(s *site, packet []byte) {
	device := read(s.w, &a.device)
	if s.isHub || device == nil {
		return
	}
	if from, to, _ := dissect(packet); a.sites[0].steers(to, from) {
		time.AfterFunc(ms, func() { device.receive(packet) })
	}
}

// connect returns a connection and its path, or nil.
func (a *adoption) connect(ctx context.Context) (net.Conn, string) {
	c, err := a.device.dial(ctx, a.server, 0)
	if err != nil {
		return nil, ""
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	greeting := make([]byte, 1)
	if _, err := io.ReadFull(c, greeting); err != nil {
		c.Close()
		return nil, ""
	}
	return c, string(greeting)
}

// subscribe keeps a connection open, and has no timeout. It writes only on the direct path, every ten seconds, because
// the router does not track connections.
func (a *adoption) subscribe(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, sec) {
		c, path := a.connect(ctx)
		if c == nil {
			continue
		}
		a.locked(func() { a.paths, a.connected = a.paths+path, true })
		open, closed := context.WithCancel(ctx)
		context.AfterFunc(open, func() { c.Close() })
		go func() {
			for path == viaDirect && sleep(open, 10*sec) {
				_, _ = c.Write([]byte{0})
			}
		}()
		_, _ = io.Copy(io.Discard, c)
		closed()
		a.locked(func() { a.connected = false })
	}
}

// awaitPaths waits until the subscriber has had connections on exactly these paths, and the last one is open.
func (a *adoption) awaitPaths(want string, limit time.Duration) time.Duration {
	a.t.Helper()
	took := a.await("the paths "+want, limit+recoveryLimit, func() bool { return read(a.world, &a.paths) == want && read(a.world, &a.connected) })
	if got := read(a.world, &a.paths); got != want {
		a.t.Errorf("at %v the subscriber has used the paths %s, want %s", a.now(), got, want)
	}
	atMost(a.t, "seconds until the paths are "+want, took.Seconds(), limit.Seconds())
	return took
}

// Nothing but a device's attempt can reveal the outage, because the link is idle and its keepalives are rare.
func TestAdoptedDeviceConnectsDuringAnOutage(t *testing.T) {
	for _, kind := range []string{"kill", "blackout"} {
		t.Run(kind, func(t *testing.T) {
			runAdoption(t, func(a *adoption) {
				time.Sleep(3 * minute)
				a.strike(kind, 1, minute)
				began := a.now()
				ctx, cancel := context.WithTimeout(a.ctx, minute)
				defer cancel()
				c, path := a.connect(ctx)
				if c == nil { // Split mode may have accepted the first attempt on trust.
					sleep(ctx, sec)
					c, path = a.connect(ctx)
				}
				if path != viaDirect {
					a.t.Fatalf("the device has used the path %q", path)
				}
				c.Close()
				atMost(a.t, "seconds to connect", (a.now() - began).Seconds(), 10)
				a.awaitPaths("TD", 3*sec)
				a.sleepUntil(began + minute + 29*sec)
				a.awaitPaths("TD", 0)
				a.awaitPaths("TDT", 30*sec)
			})
		})
	}
}

func TestAdoptedDeviceOutlastsAShortOutage(t *testing.T) {
	runAdoption(t, func(a *adoption) {
		time.Sleep(10 * sec)
		c, _ := a.connect(a.ctx)
		defer c.Close()
		time.Sleep(10 * sec)
		a.strike("blackout", 0, 7*sec)
		_, _ = c.Write([]byte{0})
		if _, err := c.Read(make([]byte, 1)); err != nil {
			a.t.Errorf("the connection has ended: %v", err)
		}
		time.Sleep(minute)
		a.awaitPaths("T", 0)
	})
}

func TestAdoptedDeviceIgnoresAFlappingLink(t *testing.T) {
	runAdoption(t, func(a *adoption) {
		for range 8 {
			a.strike("blackout", 0, 25*sec)
			ctx, cancel := context.WithTimeout(a.ctx, 20*sec)
			if c, _ := a.connect(ctx); c != nil {
				c.Close()
			}
			cancel()
			time.Sleep(10 * sec)
			_, _ = a.sites[0].running().Ping(a.ctx, "hub") // It stands for other traffic of the site.
			a.sleepUntil((a.now()/(70*sec) + 1) * 70 * sec)
		}
		if got := read(a.world, &a.paths); got != "TDTD" {
			a.t.Errorf("the subscriber has used the paths %s, want one return before the hold-down has grown", got)
		}
		a.awaitPaths("TDTDT", minute)
	})
}

func TestAdoptedDeviceLeavesAHubThatIsRefused(t *testing.T) {
	runAdoption(t, func(a *adoption) {
		a.behindHub.Close()
		for end := a.now() + 40*sec; a.now() < end && read(a.world, &a.paths) == viaTunnel; time.Sleep(2 * sec) {
			if c, _ := a.connect(a.ctx); c != nil {
				c.Close()
			}
		}
		a.awaitPaths("TD", 0)
	})
}

func TestAdoptionEnds(t *testing.T) {
	runAdoption(t, func(a *adoption) {
		a.strike("restart", 1, 10*sec)
		a.awaitPaths("TD", 5*sec)
		a.awaitPaths("TDT", minute)
		a.strike("restart", 0, 10*sec)
		a.awaitPaths("TDTD", 5*sec)
		a.awaitPaths("TDTDT", 30*sec)
		a.entries = nil
		must(a.sites[1].running().Reload(a.sites[1].config()))
		a.awaitPaths("TDTDTD", 5*sec)
	})
}

func TestAdoptedDeviceFinishesItsHandshakesBeforeTheHubStops(t *testing.T) {
	runAdoption(t, func(a *adoption) {
		if a.plan.split == nil { // Packets cross a hub's restart.
			return
		}
		time.Sleep(minute)
		c, _ := a.connect(a.ctx)
		if c == nil {
			a.t.Error("the device has not connected")
			return
		}
		defer c.Close()

		a.strike("restart", 1, 10*sec)
		for trip := range 4 {
			time.Sleep(200 * ms)
			_, _ = c.Write([]byte{0}) // The read reports a broken connection.
			if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
				a.t.Errorf("round trip %d of a new connection has failed with %v, want an echo", trip+1, err)
				break
			}
		}
		a.awaitPaths("TDT", minute)
	})
}
