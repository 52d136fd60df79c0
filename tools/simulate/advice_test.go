//go:build linux

package simulate

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tunnel"
)

// adviceRun is how long a site runs. It is just long enough for advice.
const adviceRun = 5*minute + 30*sec

// A bill is the result of running a site with some settings.
type bill struct {
	bytes int // bytes is what the link carried once the tunnel was up.
	hub   status.Peer
}

// advice returns the hub's advice about a setting at a place, or the zero value.
func (b *bill) advice(setting, where string) status.Advice {
	for _, a := range b.hub.Advice {
		if a.Setting == setting && a.Where == where {
			return a
		}
	}
	return status.Advice{}
}

// billOf runs a plan with some traffic, which must end soon after adviceRun.
func billOf(t *testing.T, s *simulator, p *plan, traffic func(*world)) (b bill) {
	p.ownBroker = true
	p.script = func(w *world) {
		var running sync.WaitGroup
		running.Go(func() { traffic(w) })
		w.sleepUntil(connected - sec)
		before := read(w, &w.offered)
		w.sleepUntil(adviceRun)
		b = bill{read(w, &w.offered) - before, w.sites[1].status()}
		running.Wait()
	}
	s.check(t, p)
	return b
}

// billOfDevices runs devices in packet mode, or in split mode with a window at one of the gateways.
func billOfDevices(t *testing.T, s *simulator, carrier string, devices []device, split bool, windowAt int) bill {
	p := scripted(0, newLink(100*ms, 1e6))
	p.carriers = []string{carrier}
	if split {
		p.split = new(config.Split)
		p.configure = func(s *site, c *engine.Config) {
			if s.number == windowAt {
				c.Split = new(config.Split)
				must(c.Split.Window.UnmarshalText([]byte("10s")))
			}
		}
	}
	return billOf(t, s, p, func(w *world) {
		listener := w.sites[1].hosts.listen(ports[tunnel.ClassMessages], func(io.Closer) {})
		defer listener.Close()
		go w.runBroker(listener)
		var running sync.WaitGroup
		for i := range devices {
			running.Go(func() { w.runDevice(&devices[i]) })
		}
		running.Wait()
	})
}

// several returns n devices like d, whose messages and pings are spread out.
func several(n int, d device) (all []device) {
	for i := range n {
		d := steadyDevice(d, adviceRun+sec)
		d.name, d.begin = fmt.Sprint(d.name, i), d.begin+time.Duration(i)*min(max(d.every, sec*time.Duration(n)), minute)/time.Duration(n)
		all = append(all, d)
	}
	return all
}

// TestAdviceIsTrue follows the hub's advice, and compares the saving with the estimate.
func TestAdviceIsTrue(t *testing.T) {
	const nowhere = -1
	s := newSimulator(t)
	for name, test := range map[string]struct {
		devices []device
		// low is how far an estimate may fall below the real saving. It may also be up to 8 points too
		// high.
		low float64
	}{
		"PLC":         {several(1, device{name: "plc", every: sec, noise: 20}), 0.1},
		"sensors":     {several(10, device{name: "meter", every: 30 * sec}), 0.1},
		"QoS 1":       {several(5, device{name: "valve", every: 10 * sec, qos: 1}), 0.1},
		"idle":        {several(30, device{name: "idle"}), 0.15},
		"display":     {several(1, device{name: "display", every: 2 * sec, down: true}), 0.1},
		"camera":      {several(1, device{name: "camera", every: 10 * sec, noise: 3000}), 0.1},
		"short lives": {several(5, device{name: "sleeper", every: 20 * sec, qos: 1, lifetime: 30 * sec}), 0.3},
	} {
		for _, carrier := range []string{"quic", "tls"} {
			if testing.Short() && name != "sensors" {
				continue
			}
			t.Run(name+"/"+carrier, func(t *testing.T) {
				compare := func(what string, a status.Advice, before, after bill) {
					saved := 1 - float64(after.bytes)/float64(before.bytes)
					t.Logf("%s: estimated %.0f%%, saved %.0f%% of %d bytes", what, 100*a.Saving, 100*saved, before.bytes)
					if a.Setting == "" && saved > 0.2+test.low || a.Setting != "" && (a.Saving > saved+0.08 || a.Saving < saved-test.low) {
						missTarget(t, "%s saved %.0f%%, but the advice was %+v", what, 100*saved, a)
					}
					if again := after.advice(a.Setting, a.Where); again.Setting != "" {
						t.Errorf("%s is in use and still advised: %+v", what, again)
					}
				}
				packet := billOfDevices(t, s, carrier, test.devices, false, nowhere)
				split := billOfDevices(t, s, carrier, test.devices, true, nowhere)
				compare("split mode", packet.advice("split", "both"), packet, split)

				publisher, where, other := 0, "peer", "here"
				if test.devices[0].down {
					publisher, where, other = 1, "here", "peer"
				}
				windowed := billOfDevices(t, s, carrier, test.devices, true, publisher)
				compare("a window", split.advice("window", where), split, windowed)
				if a := packet.advice("window", where); a.Setting != "" || split.advice("window", where).Setting != "" {
					compare("both", a, packet, windowed)
				}
				for _, b := range []bill{packet, split, windowed} {
					if b.advice("window", other).Setting+b.advice("tls", "both").Setting != "" {
						t.Errorf("useless advice: %+v", b.hub.Advice)
					}
				}
			})
		}
	}
}

// billOfTLS runs a client that publishes twice a second over TLS.
func billOfTLS(t *testing.T, s *simulator, noise int, decrypt bool) bill {
	ca, server := certtest.NewCA(t, "ca"), netip.AddrPortFrom(hostAddr(1, false), 8883)
	certificate := ca.Issue(t, certtest.Leaf{Hosts: []string{"broker"}})
	keys, err := os.OpenFile(filepath.Join(t.TempDir(), "keys"), os.O_CREATE|os.O_WRONLY, 0o600)
	must(err)
	defer keys.Close()
	p := scripted(0, newLink(100*ms, 1e6))
	p.configure = func(s *site, c *engine.Config) {
		if decrypt {
			c.TLS = []config.TLS{{Servers: []string{server.String()}, KeyLog: []string{"", keys.Name()}[s.number]}}
		}
	}
	now := time.Now()
	return billOf(t, s, p, func(w *world) {
		listener := w.sites[1].hosts.listen(server.Port(), func(io.Closer) {})
		defer listener.Close()
		go func() {
			c, err := listener.AcceptTCP()
			must(err)
			defer c.Close()
			_, _ = io.Copy(io.Discard, tls.Server(c, &tls.Config{Certificates: []tls.Certificate{certificate}, KeyLogWriter: keys}))
		}()
		w.sleepUntil(connected)
		c, err := w.sites[0].hosts.dial(w.ctx, server, 0)
		must(err)
		client := tls.Client(c, &tls.Config{RootCAs: ca.Pool(), ServerName: "broker", Time: func() time.Time { return now }})
		defer client.Close()
		for i := 0; w.now() <= adviceRun; i++ {
			message, _ := (&session{noise: noise}).message(i)
			w.write(client, message)
			time.Sleep(sec / 2)
		}
	})
}

// The saving from decryption lies within the advised range, whether the messages compress well or not.
func TestAdviceOnTLSIsTrue(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, noise := range []int{0, 200} {
		encrypted, decrypted := billOfTLS(t, s, noise, false), billOfTLS(t, s, noise, true)
		a, saved := encrypted.advice("tls", "both"), 1-float64(decrypted.bytes)/float64(encrypted.bytes)
		t.Logf("saved %.0f%%: %s", 100*saved, a.Text)
		if a.Saving == 0 || len(decrypted.hub.Advice) > 0 {
			t.Errorf("noise %d: advice before %+v, and after %+v", noise, a, decrypted.hub.Advice)
		}
		if saved < a.Saving || saved > a.MostSaving || noise == 0 && saved < a.MostSaving-0.1 {
			missTarget(t, "noise %d: decryption saved %.0f%%, but the advice was %+v", noise, 100*saved, a)
		}
		if e := decrypted.hub.Lanes[tunnel.ClassMessages].ReceivedEvents[0]; e.Event != "plant/0/state" {
			t.Errorf("the heaviest decrypted topic is %+v", e)
		}
	}
}

// In both modes, the hub knows which topics and devices cost most in each direction. Frequent small
// messages cost more than rare large ones here, although they have far fewer bytes in the frames.
func TestHubSeesWhatIsExpensive(t *testing.T) {
	s := newSimulator(t)
	devices := []device{{name: "chatty", every: sec}, {name: "camera", every: minute, noise: 1500}, {name: "display", every: 5 * sec, down: true, v6: true}}
	for i := range devices {
		devices[i] = steadyDevice(devices[i], adviceRun+sec)
	}
	for _, split := range []bool{false, true} {
		hub := billOfDevices(t, s, "quic", devices, split, -1).hub
		topics := map[string]status.Event{}
		for _, e := range hub.Lanes[tunnel.ClassMessages].ReceivedEvents {
			topics["up "+e.Event] = e
		}
		for _, e := range hub.Lanes[tunnel.ClassMessages].Events {
			topics["down "+e.Event] = e
		}
		// A message that travels alone takes a datagram of about 55 bytes.
		for topic, want := range map[string]struct{ messages, each float64 }{"up plant/chatty": {324, 57}, "up plant/camera": {5, 1650}, "down plant/display": {64, 57}} {
			e := topics[topic]
			if float64(e.Messages) < want.messages || float64(e.Messages) > want.messages+1 {
				t.Errorf("split %v, %s: %+v, want %+v", split, topic, e, want)
			}
			if each := e.BytesLink / float64(e.Messages); each < want.each*0.85 || each > want.each*1.15 {
				missTarget(t, "split %v, %s: %.0f bytes a message, want about %v", split, topic, each, want.each)
			}
		}
		up, down := hub.Devices[0], hub.Devices[1]
		if up.Address != hostAddr(0, false) || up.BytesReceived < 324*90 || down.Address != hostAddr(0, true) || down.BytesSent < 64*110 || len(hub.Devices) != 2 {
			t.Errorf("split %v: %+v", split, hub.Devices)
		}
	}
}
