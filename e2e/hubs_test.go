//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
)

// TestHubs makes the hub in use fail in each way, while clients exchange messages at QoS 1.
func TestHubs(t *testing.T) {
	lab.Parallel(t)
	l := newHubsLab(t)
	l.Broker().StartMosquitto()
	for _, g := range append(l.hubs[:], l.site) {
		g.Start()
	}
	hub := l.settle()
	loops := []*messageLoop{l.startLoop(l.Clients().Host4, l.Broker().Host4), l.startLoop(l.Clients().Host6, l.Broker().Host6)}
	catchUp := func() time.Duration { return max(loops[0].catchUp(t), loops[1].catchUp(t)) }
	for _, g := range append(l.hubs[:], l.site) {
		if out, err := g.Site.Router.Try(lab.Sheaf(t), "doctor", "-c", g.Config); err != nil {
			t.Errorf("doctor finds fault with %s: %v\n%s", g.Name, err, out)
		}
	}
	drain := func(g *lab.Gateway) { l.Run(lab.Sheaf(t), "drain", "--control", g.Control) }
	undo := func(g *lab.Gateway) { l.Run(lab.Sheaf(t), "drain", "--control", g.Control, "--undo") }
	loseLAN := func(g *lab.Gateway) { l.router.IP("link set " + g.Site.Port + " nomaster") }
	for _, event := range []struct {
		name         string
		fail, repair func(*lab.Gateway)
	}{
		{"Drain", drain, undo},
		{"SIGTERM", (*lab.Gateway).Terminate, (*lab.Gateway).Start},
		{"Crash", (*lab.Gateway).Kill, (*lab.Gateway).Start},
		{"WAN loss", func(g *lab.Gateway) { l.WAN.IP("link set " + g.Site.Port + " nomaster") }, l.plugIn},
		{"LAN loss", loseLAN, l.plugIn},
		{"LAN loss with an abandoned BGP connection", loseLAN, l.plugInWithAbandonedConnection},
	} {
		catchUp()
		event.fail(hub)
		lab.ObserveTime(t, "pause after "+event.name, catchUp(), 0)
		event.repair(hub)
		previous := hub
		hub = l.settle()
		if hub == previous {
			t.Fatalf("%s: the site still uses %s", event.name, hub.Name)
		}
	}
	catchUp()

	// Without the site, both hubs refuse its packets and neither announces it.
	l.site.Terminate()
	lab.Eventually(t, lab.HangGuard, func() string {
		const unreachable, blackhole = "No route to host", "Invalid argument"
		return l.missingRoute(l.hubs[0].Site.Router, unreachable) + l.missingRoute(l.hubs[1].Site.Router, unreachable) + l.missingRoute(l.router, blackhole)
	})
	if l.leaked() {
		t.Error("packets left unencrypted")
	}
	_, _ = l.router.Try("ping", "-c1", "-W0.2", "10.200.0.1")
	if !l.leaked() {
		t.Error("the WAN does not count unencrypted packets")
	}
	for _, g := range append(l.hubs[:], l.site) {
		if g.Log.Count("cloned key")+g.Log.Count("another program") > 0 {
			t.Errorf("%s logged a false alarm", g.Name)
		}
	}
}

// A messageLoop is a client that receives its own numbered messages. It never reconnects.
type messageLoop struct {
	mu             sync.Mutex
	sent, received int
	last           time.Time
	pause          time.Duration
	err            error
}

func (l *hubsLab) startLoop(from, broker netip.Addr) *messageLoop {
	t, m, topic := l.T, &messageLoop{last: time.Now()}, from.String()
	client := l.Clients().LAN.ConnectMQTT("", from, netip.AddrPortFrom(broker, 1883), func(o *mqtt.ClientOptions) {
		o.SetKeepAlive(30 * time.Second).SetPingTimeout(10 * time.Second)
	})
	client.SubscribeFunc(topic, 1, m.receive)
	go func() {
		for n := 0; t.Context().Err() == nil; n++ {
			client.Publish(topic, 1, false, strconv.Itoa(n))
			m.mu.Lock()
			m.sent++
			m.mu.Unlock()
			time.Sleep(50 * time.Millisecond)
		}
	}()
	return m
}

func (m *messageLoop) receive(_ mqtt.Client, message mqtt.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := string(message.Payload()); got != strconv.Itoa(m.received) && m.err == nil {
		m.err = fmt.Errorf("got message %s, want %d", got, m.received)
	}
	m.received++
	m.pause, m.last = max(m.pause, time.Since(m.last)), time.Now()
}

// catchUp waits for all messages so far and a few more. It returns the longest pause since the
// last call.
func (m *messageLoop) catchUp(t *testing.T) (pause time.Duration) {
	t.Helper()
	m.mu.Lock()
	want := m.sent + 5
	m.mu.Unlock()
	lab.Eventually(t, lab.HangGuard, func() string {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.err != nil || m.received < want {
			return fmt.Sprintf("%d of %d messages have arrived; error: %v", m.received, want, m.err)
		}
		pause, m.pause = m.pause, 0
		return ""
	})
	return pause
}
