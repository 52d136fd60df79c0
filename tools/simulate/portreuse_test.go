//go:build linux

package simulate

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/config"
)

// A device restarts while its attempt to connect is unanswered, and connects again from the same port.
func TestNewAttemptReplacesOneFromTheSamePort(t *testing.T) {
	const port, rtt = 49153, 100 * ms
	s, broker := newSimulator(t), netip.AddrPortFrom(lanAddr(1, 0, false), 1883)
	for name, test := range map[string]struct{ serverBoots, deviceBoots time.Duration }{
		"the hub is still dialling":          {16 * sec, 17 * sec},
		"the site is repeating its SYN-ACK":  {500 * ms, 5 * sec},
		"the site has given up the old one":  {500 * ms, 40 * sec},
		"the server is back only afterwards": {17500 * ms, 17 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			p := scripted(0, newLink(rtt, 1e6))
			p.ownBroker, p.split = true, new(config.Split)
			p.script = func(w *world) {
				site, centre := newLAN(w.sites[0]), newLAN(w.sites[1])
				time.Sleep(firstSession)
				began := w.now()
				connect := func(timeout time.Duration) (took time.Duration, err error) {
					device, dialled := site.boot(lanAddr(0, 0, false)), w.now()
					defer device.powerOff()
					ctx, cancel := context.WithCancel(w.ctx)
					defer cancel()
					defer time.AfterFunc(timeout, func() {
						device.powerOff()
						cancel()
					}).Stop()
					conn, err := device.dialFrom(ctx, port, broker)
					took = w.now() - dialled
					if err == nil {
						conn.Close()
						time.Sleep(sec)
					}
					return took, err
				}
				servers := make(chan *machine, 1)
				time.AfterFunc(test.serverBoots, func() {
					server := centre.boot(broker.Addr())
					server.listen(broker.Port(), func(io.Closer) {})
					servers <- server
				})
				if _, err := connect(400 * ms); err == nil {
					t.Error("the first attempt has succeeded")
				}
				w.sleepUntil(began + test.deviceBoots)
				took, err := connect(minute)
				if err != nil {
					t.Errorf("the second attempt: %v", err)
				}
				limit := 3 * rtt
				if test.serverBoots > test.deviceBoots {
					limit += sec // The first SYN is lost, as it would be without sheaf.
				}
				atMost(t, "seconds to connect", took.Seconds(), limit.Seconds())
				(<-servers).powerOff()
				time.Sleep(aftermath)
			}
			s.check(t, p)
		})
	}
}
