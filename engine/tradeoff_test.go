//go:build bubble && linux

package engine

import (
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/status"
	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel"
)

// acknowledgePublishes answers each short PUBLISH on a topic of one letter with a PUBACK or PUBREC.
func acknowledgePublishes(c net.Conn) {
	packet := make([]byte, len(codectest.Publish("t", "1", 1)))
	for {
		if _, err := io.ReadFull(c, packet); err != nil {
			return
		}
		qos := packet[0] >> 1 & 3
		_, _ = c.Write([]byte{0x30 + qos<<4, 2, packet[5], packet[6]}) // The read notices a failure.
	}
}

// startManagedPair returns a hub with the given keys in [sites.split], and its site.
func startManagedPair(t *memoryTest, keys string) (hub, clients *site, address string) {
	texts, address := userspaceTexts(t, serveLoopback(t, acknowledgePublishes), "quic")
	hub = start(t, texts[1]+"[sites.split]\n"+keys)
	state := filepath.Join(t.TempDir(), "state")
	clients = start(t, fmt.Sprintf("settings_from = 'broker'\nstate_file = %q\n%s", state, texts[0]))
	awaitSite(t, clients, hub, func(p *status.Peer) bool { return p.Split != nil && p.Split.Active })
	return hub, clients, address
}

// publishInTurn lets some devices send one message a second between them.
func publishInTurn(t *memoryTest, address string, devices, messages int, qos byte) {
	var conns []net.Conn
	for range devices {
		c := dial(t, address)
		must(t, c.SetDeadline(time.Time{}))
		conns = append(conns, c)
	}
	for i := range messages {
		time.Sleep(time.Second)
		packet := codectest.Publish("t", "1", 1+i)
		packet[0] = 0x30 | qos<<1
		_, err := conns[i%devices].Write(packet)
		must(t, err)
	}
}

func TestOnlyAHubAdvisesAConfirmWindow(t *testing.T) {
	for name, c := range map[string]struct {
		devices int
		qos     byte
		keys    string
		want    int
	}{
		"sensors":    {5, 1, "", 1},
		"one client": {1, 1, "", 0},
		"QoS 2":      {5, 2, "", 0},
		"declined":   {5, 1, "confirm_window = '0s'", 0},
	} {
		runInMemory(t, name, func(t *memoryTest) {
			hub, clients, address := startManagedPair(t, c.keys)
			publishInTurn(t, address, c.devices, 310, c.qos)

			p := hub.g.Status().Peers[0]
			atSite := clients.g.Status().Peers[0].ConditionalAdvice
			if len(p.ConditionalAdvice) != c.want || len(p.Advice)+len(atSite) > 0 {
				t.Errorf("conditional %+v, plain %+v, at the site %+v", p.ConditionalAdvice, p.Advice, atSite)
			}
			for _, a := range p.ConditionalAdvice {
				if !strings.Contains(a.Text, "only if") || !strings.Contains(a.Text, "--unset") {
					t.Errorf("the condition or the way back is missing: %s", a.Text)
				}
			}
		})
	}
}

func TestDelayIncludesTheWindowOfSplitMode(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		hub, clients, address := startManagedPair(t, "confirm_window = '3500ms'")
		time.Sleep(time.Minute) // The gateways' own messages count too.
		before := clients.g.Status().Peers[0].Lanes[tunnel.ClassMessages].Waits
		publishInTurn(t, address, 4, 200, 1)
		time.Sleep(5 * time.Second)

		// The messages of a batch wait for 3.5, 2.5, 1.5 and 0.5 s.
		isNear := func(got, want time.Duration) bool { return (got - want).Abs() < want/10 }
		l := clients.g.Status().Peers[0].Lanes[tunnel.ClassMessages]
		longest := 3500 * time.Millisecond
		hasMean := l.Waits == before+200 && isNear(l.Waited/200, 2*time.Second)
		if !hasMean || !isNear(l.Longest, longest) || !isNear(l.P99, longest) {
			t.Errorf("%d messages waited for %v; p99 %v, at most %v", l.Waits, l.Waited, l.P99, l.Longest)
		}
		if l := hub.g.Status().Peers[0].Lanes[tunnel.ClassMessages]; l.Longest > longest/10 {
			t.Errorf("the hub has waited for %v", l.Longest)
		}
	})
}

func TestLossIncludesThinDatagrams(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		var isLossy atomic.Bool
		var packets atomic.Int64
		uplink := func(p memnet.Packet) {
			if !isLossy.Load() || packets.Add(1)%25 != 0 {
				time.AfterFunc(memnet.Delay, func() { t.network.Deliver(p) })
			}
		}
		t.network.Host = t.network.AddHost(memnet.HostConfig{Addr: netip.MustParseAddr("127.0.0.1"), Uplink: uplink})
		t.forGateways = onlyOn(t.network.Host)
		_, clients, address := startManagedPair(t, "")

		for _, want := range []float64{0.04, 0} {
			isLossy.Store(want > 0)
			publishInTurn(t, address, 1, 390, 1)
			if got := clients.g.Status().Peers[0].Loss; math.Abs(got-want) > 0.015 {
				t.Errorf("the loss is %.3f, want %.3f", got, want)
			}
		}
	})
}
