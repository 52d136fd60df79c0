//go:build linux

package simulate

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/engine"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/config"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/sites"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tunnel"
)

// A yard is a site whose vehicles each publish two states a second at QoS 0. The states of one window are several
// times what a slow link carries in the time of a frame, but they compress to a small part of a packet.
type yard struct {
	vehicles       int
	window, length time.Duration

	bytes int // bytes is the result: what has crossed the link.
}

func (y *yard) plan(link sites.Link) *plan {
	p := scripted(0, link)
	p.profile, p.ownBroker, p.split, p.script = config.ProfileMetered, true, new(config.Split), y.run
	p.configure = func(at *site, c *engine.Config) {
		if !at.isHub {
			c.Split = &config.Split{Window: optional(y.window)}
		}
	}
	return p
}

// vehicleState returns the nth message of a vehicle.
func vehicleState(vehicle, n int) []byte {
	body := fmt.Sprintf(`{"headerId":%d,"position":{"x":%.2f,"y":%d},"nodeStates":[`, n, math.Mod(float64(n)*0.73, 12), 3*vehicle)
	for node := range 8 {
		body += fmt.Sprintf(`{"nodeId":"n%d","sequenceId":%d,"released":true},`, node, 2*node)
	}
	return codectest.Publish(fmt.Sprintf("yard/truck-%d/state", vehicle), body+`{}],"driving":true}`, 0)
}

// readStates reads a vehicle's first n messages at the broker, and skips its login and the gateway's pings.
func readStates(broker io.Reader, vehicle, n int) error {
	for i := 0; i < n; {
		p, err := packets.ReadPacket(broker)
		if err != nil {
			return err
		}
		if _, isState := p.(*packets.PublishPacket); !isState {
			continue
		}

		if got, want := mqttclient.Encode(p), vehicleState(vehicle, i); !bytes.Equal(got, want) {
			return fmt.Errorf("the broker has got %q, want %q", got, want)
		}
		i++
	}
	return nil
}

func (y *yard) run(w *world) {
	const mqttPort, interval = 1883, 500 * ms
	listener := w.sites[1].hosts.listen(mqttPort, func(io.Closer) {})
	defer listener.Close()
	w.sleepUntil(minute)

	before := read(w, &w.offered)
	states := int(y.length / interval)
	done := make(chan error, y.vehicles)
	for v := range y.vehicles {
		client, err := w.sites[0].hosts.dial(w.ctx, netip.AddrPortFrom(hostAddr(1, false), mqttPort), 0)
		must(err)
		defer client.Close()
		client.Write(mqttclient.ConnectPacket(fmt.Sprint("truck-", v), true, 0))
		broker, err := listener.AcceptTCP()
		must(err)
		defer broker.Close()
		timeWrite(w, broker, client, "\x20\x02\x00\x00")

		go func() {
			for n := range states {
				client.Write(vehicleState(v, n))
				time.Sleep(interval)
			}
		}()
		go func() { done <- readStates(broker, v, states) }()
	}
	for range y.vehicles {
		must(<-done)
	}

	y.bytes = read(w, &w.offered) - before
}

// Replay does not know the link's rate, so its forecast holds only if a window costs the same at any rate.
func TestReplayPredictsWindowsOnASlowLink(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	y := &yard{vehicles: 3, window: 4 * sec, length: 5 * minute}

	codec, err := config.Lane(&engine.Config{Profile: config.ProfileMetered}, builtin.Registry())
	must(err)
	r, err := replay.New(replay.Config{
		Lane:  codec,
		Link:  &replay.Link{Carrier: tunnel.QUIC, RTT: 100 * ms, Stall: new(engine.Config).StallTime(), Datagrams: true},
		Split: &replay.SplitConfig{Windows: []replay.SplitWindows{{Window: y.window}}},
	})
	must(err)
	p := y.plan(newLink(100*ms, 10e6))
	p.plain, p.split = true, nil
	p.tap = func(at time.Duration, packet []byte) { must(r.Add(at, packet)) }
	s.check(t, p)
	must(r.Finish())
	predicted := r.Report("", nil).Split[0].BytesWire

	for _, rate := range []int{64e3, 10e6} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			s.check(t, y.plan(newLink(100*ms, rate)))
			t.Logf("%d bytes predicted, and %d sent", predicted, y.bytes)
			atMost(t, "replay's relative error", math.Abs(float64(predicted)/float64(y.bytes)-1), 0.1)
		})
	}
}
