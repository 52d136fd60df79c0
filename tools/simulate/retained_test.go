//go:build linux

package simulate

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/engine/config"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/tunnel"
)

// A switchCase has devices that set one topic to ON or OFF, in a new order in each round.
type switchCase struct {
	isSplit   bool
	devices   int
	gap       time.Duration // gap is the time between two devices' messages.
	qos       byte
	replyTime time.Duration // replyTime is the round trip between the hub and the broker.
}

// run returns the values that the devices have sent and that the broker has read, by round, and the bytes on the link.
func (c switchCase) run(t *testing.T, s *simulator, isRetained bool) (sent, got [][]string, bytes int) {
	const rounds = 30
	p := scripted(number(t, "SEED", 0), newLink(80*ms, 1e6))
	p.ownBroker = true
	if c.isSplit {
		p.split = new(config.Split)
		p.profile = config.ProfileMetered
	}

	p.script = func(w *world) {
		port := ports[tunnel.ClassMessages]
		listener := w.sites[p.broker].hosts.listen(port, func(io.Closer) {})
		defer listener.Close()
		go c.runBroker(listener, func(value string) {
			w.locked(func() { got[len(got)-1] = append(got[len(got)-1], value) })
		})

		w.awaitConnection()
		var devices []tunnel.TCPConn
		for i := range c.devices {
			conn, err := w.sites[1-p.broker].hosts.dial(w.ctx, netip.AddrPortFrom(hostAddr(p.broker, false), port), 0)
			must(err)
			defer conn.Close()
			conn.Write(mqttclient.ConnectPacket(fmt.Sprint("switch", i), true, 0))
			must(mqttclient.Expect[*packets.ConnackPacket](conn))
			go io.Copy(io.Discard, conn)
			devices = append(devices, conn)
		}

		time.Sleep(5 * sec)
		before := read(w, &w.offered)
		random := rand.New(rand.NewPCG(1, 1))
		for round := range rounds {
			w.locked(func() { got = append(got, nil) })
			var values []string
			for _, i := range random.Perm(c.devices) {
				m := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
				m.TopicName = "plant/pump"
				m.Payload = []byte([]string{"ON", "OFF"}[random.IntN(2)])
				m.Retain = isRetained
				m.Qos = c.qos
				m.MessageID = uint16(1+round) * uint16(c.qos)
				devices[i].Write(mqttclient.Encode(m))
				values = append(values, string(m.Payload))
				time.Sleep(c.gap)
			}
			sent = append(sent, values)
			time.Sleep(2 * sec)
		}
		bytes = read(w, &w.offered) - before
	}
	s.check(t, p)
	return sent, got, bytes
}

// runBroker answers the devices until the listener is closed, and passes their values to onValue.
func (c switchCase) runBroker(l *tcpListener, onValue func(string)) {
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return
		}
		go c.serve(conn, onValue)
	}
}

func (c switchCase) serve(conn tunnel.TCPConn, onValue func(string)) {
	defer conn.Close()
	var dueAt time.Time
	reply := func(b []byte) {
		dueAt = slices.MaxFunc([]time.Time{time.Now().Add(c.replyTime), dueAt.Add(time.Microsecond)}, time.Time.Compare)
		time.AfterFunc(time.Until(dueAt), func() { conn.Write(b) })
	}
	for {
		packet, err := packets.ReadPacket(conn)
		if err != nil {
			return
		}
		switch m := packet.(type) {
		case *packets.ConnectPacket:
			reply(mqttclient.Encode(packets.NewControlPacket(packets.Connack)))
		case *packets.PingreqPacket:
			reply(mqttclient.Encode(packets.NewControlPacket(packets.Pingresp)))
		case *packets.PublishPacket:
			onValue(string(m.Payload))
			if m.Qos > 0 {
				reply(mqttclient.PubackPacket(m.MessageID))
			}
		}
	}
}

// Messages without the retain flag keep no order, so their bytes show what the order costs.
func TestRetainedValuesKeepTheirOrder(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	const gap = 100 * time.Microsecond
	for name, c := range map[string]switchCase{
		"split, three devices":        {isSplit: true, devices: 3, gap: 3 * ms},
		"split, twenty devices":       {isSplit: true, devices: 20, gap: gap},
		"split, QoS 1":                {isSplit: true, devices: 20, gap: gap, qos: 1},
		"split, QoS 1, a far broker":  {isSplit: true, devices: 20, gap: gap, qos: 1, replyTime: 30 * ms},
		"packet mode, twenty devices": {devices: 20, gap: gap},
		"packet mode, QoS 1":          {devices: 20, gap: gap, qos: 1},
	} {
		t.Run(name, func(t *testing.T) {
			sent, got, bytes := c.run(t, s, true)
			_, _, unordered := c.run(t, s, false)
			atMost(t, "bytes relative to messages that are not retained", float64(bytes)/float64(unordered), 1.15)

			// In packet mode, this broker's goroutines get a frame's packets at the same instant, and take any order.
			from := max(c.devices-4, 0)
			for round, want := range sent {
				if len(got[round]) != len(want) || (c.isSplit && !slices.Equal(got[round][from:], want[from:])) {
					t.Errorf("round %d: the broker has read %v, want %v", round, got[round], want)
				}
			}
		})
	}
}
