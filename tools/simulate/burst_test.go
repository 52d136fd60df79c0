//go:build linux

package simulate

import (
	"fmt"
	"testing"
	"time"
)

// TestTargetBurst sends one large message in split mode over an idle link below 1 Mbit/s, alone and beside small
// messages that the other host acknowledges.
func TestTargetBurst(t *testing.T) {
	skipIfShort(t)
	const start = minute
	s := newSimulator(t)
	for _, c := range []struct {
		rate  int
		rtt   time.Duration
		size  int
		plain float64 // plain is the seconds that TCP takes without a tunnel.
	}{
		{300e3, 1400 * ms, 200e3, 8.0},
		{300e3, 1400 * ms, 30e3, 2.6},
		{300e3, 600 * ms, 200e3, 6.1},
		{64e3, 1400 * ms, 30e3, 4.6},
		{900e3, 600 * ms, 200e3, 3.1},
	} {
		for _, down := range []bool{true, false} {
			for _, every := range []time.Duration{0, 310 * ms} {
				t.Run(fmt.Sprintf("%dk/%v/%dkB/down=%v/every=%v", c.rate/1000, c.rtt, c.size/1000, down, every), func(t *testing.T) {
					p := &splitPlan{plan: scripted(number(t, "SEED", 0), newLink(c.rtt, c.rate)), windows: defaultWindows, slack: minute}
					p.link.Queue = 64e3
					p.devices = []device{
						steadyDevice(device{name: "file", down: down, noise: c.size, every: start - 5*sec}, start+ms),
						steadyDevice(device{name: "meter", down: down, qos: 1, every: every}, start+20*sec),
					}
					s.check(t, p.build())
					file := p.of("file")[0]
					atMost(t, "seconds", file.receivedAt[0].Seconds()-file.sentAt[0].Seconds(), 1.25*c.plain)
				})
			}
		}
	}
}

// In packet mode, an adopted site sends a device's bytes with a TCP stack of its own. That must send each segment of a
// burst once, although the link's queue delays the acknowledgements.
func TestAdoptedBurstIsSentOnce(t *testing.T) {
	client := clientSpec{
		Dialect: dialect{mqttDialect{}}, Servers: []int{0}, DialTimeout: minute, WelcomeTimeout: minute, Pipelines: true,
		Sessions: 4, Begin: firstSession, Length: 3 * sec, Pause: sec, Ending: saysBye, Flushes: true,
		Ends: [2]habits{clientRole: {Count: 32, Size: burstMessage, QoS: 1}},
	}
	c := &scenario{
		Link: newLink(100*ms, 256e3), Carriers: []string{"quic"}, Sites: 1, Managed: true,
		Servers: []serverSpec{{Addr: lanAddr(1, 0, true)}}, Clients: []clientSpec{client},
	}
	c.Adoption = &adoptionSpec{TLS: tlsPassedThrough}
	m := newSimulator(t).measureFleet(t, c)
	atMost(t, "bytes relative to the control", float64(m.Sheaf.Bytes)/float64(m.Control.Bytes), 1)
}
