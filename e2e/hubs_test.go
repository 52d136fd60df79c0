package e2e

import (
	"fmt"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/mqttclient"
)

// TestHubs makes the hub in use fail in each way, while clients exchange messages at QoS 1.
func TestHubs(t *testing.T) {
	sideBySide(t)
	l := newHubsLab(t)
	l.broker().mosquitto()
	for _, g := range append(l.hubs[:], l.site) {
		g.start()
	}
	hub := l.settle()
	loops := []*messageLoop{l.startLoop(l.clients().host4, l.broker().host4), l.startLoop(l.clients().host6, l.broker().host6)}
	catchUp := func() time.Duration { return max(loops[0].catchUp(t), loops[1].catchUp(t)) }
	for _, g := range append(l.hubs[:], l.site) {
		if out, err := g.site.gw.try(sheaf(t), "doctor", "-c", g.config); err != nil {
			t.Errorf("doctor finds fault with %s: %v\n%s", g.name, err, out)
		}
	}
	drain := func(g *gateway) { l.command(sheaf(t), "drain", "--control", g.control) }
	undo := func(g *gateway) { l.command(sheaf(t), "drain", "--control", g.control, "--undo") }
	for _, event := range []struct {
		name         string
		fail, repair func(*gateway)
	}{
		{"Drain", drain, undo},
		{"SIGTERM", (*gateway).terminate, (*gateway).start},
		{"Crash", (*gateway).kill, (*gateway).start},
		{"WAN loss", func(g *gateway) { l.wan.ip("link set " + g.site.port + " nomaster") }, l.plugIn},
		{"LAN loss", func(g *gateway) { l.router.ip("link set " + g.site.port + " nomaster") }, l.plugIn},
	} {
		catchUp()
		event.fail(hub)
		observeTime(t, "pause after "+event.name, catchUp(), 0)
		event.repair(hub)
		previous := hub
		hub = l.settle()
		if hub == previous {
			t.Fatalf("%s: the site still uses %s", event.name, hub.name)
		}
	}
	catchUp()

	// Without the site, both hubs refuse its packets and neither announces it.
	l.site.terminate()
	eventually(t, hangGuard, func() string {
		const unreachable, blackhole = "No route to host", "Invalid argument"
		return l.missingRoute(l.hubs[0].site.gw, unreachable) + l.missingRoute(l.hubs[1].site.gw, unreachable) + l.missingRoute(l.router, blackhole)
	})
	if l.leaked() {
		t.Error("packets left unencrypted")
	}
	_, _ = l.router.try("ping", "-c1", "-W0.2", "10.200.0.1")
	if !l.leaked() {
		t.Error("the WAN does not count unencrypted packets")
	}
	for _, g := range append(l.hubs[:], l.site) {
		if g.log.Count("cloned key")+g.log.Count("another program") > 0 {
			t.Errorf("%s logged a false alarm", g.name)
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
	t, m, topic := l.t, &messageLoop{last: time.Now()}, from.String()
	options := mqttclient.Options("tcp://"+netip.AddrPortFrom(broker, 1883).String(), l.clients().lan.dial(from), "")
	client, err := mqttclient.Connect(options.SetKeepAlive(30 * time.Second).SetPingTimeout(10 * time.Second))
	if err == nil {
		err = mqttclient.Wait(client.Subscribe(topic, 1, m.receive), hangGuard)
	}
	if err != nil {
		t.Fatalf("client at %v did not start: %v", from, err)
	}
	go func() {
		defer client.Disconnect(0)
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
	eventually(t, hangGuard, func() string {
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
