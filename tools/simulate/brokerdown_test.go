//go:build linux

package simulate

import (
	"context"
	"io"
	"net/netip"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
)

// Five devices keep trying to reach a broker that is down. Each of their attempts crosses the link.
func TestSplitBillWhileTheBrokerIsDown(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, test := range []struct {
		name    string
		failure failure
		ipv6    bool
		back    time.Duration // back is how soon after the broker's return all devices must be connected.
	}{
		{"refused", processExits, false, 3 * sec},
		{"refused over IPv6", processExits, true, 3 * sec},
		{"unanswered", powerFails, false, 6 * sec},
	} {
		t.Run(test.name, func(t *testing.T) {
			broker := netip.AddrPortFrom(lanAddr(1, 0, test.ipv6), 1883)
			run := func(p *plan) (perDay float64) {
				p.ownBroker, p.profile = true, "metered"
				p.script = func(w *world) {
					site, centre := newLAN(w.sites[0]), newLAN(w.sites[1])
					server := centre.boot(broker.Addr())
					if test.failure == powerFails {
						server.powerOff()
					}
					time.Sleep(firstSession)
					var devices sync.WaitGroup
					for i := range 5 {
						device := site.boot(lanAddr(0, i, test.ipv6))
						defer device.powerOff()
						devices.Go(func() { device.dialUntilAccepted(broker, 900*ms+time.Duration(i)*50*ms).Close() })
					}
					time.Sleep(90 * sec)
					perDay = w.megabytesPerDay(5 * minute)
					server.powerOff()
					server = centre.boot(broker.Addr())
					defer server.powerOff()
					server.listen(broker.Port(), func(io.Closer) {})
					returned := w.now()
					devices.Wait()
					atMost(t, "seconds to reconnect", (w.now() - returned).Seconds(), test.back.Seconds())
					time.Sleep(aftermath)
				}
				s.check(t, p)
				return perDay
			}
			plain, split := scripted(0, newLink(100*ms, 1e6)), scripted(0, newLink(100*ms, 1e6))
			plain.plain, split.split = true, new(config.Split)
			atMost(t, "MB a day", run(split), 1.2*run(plain))
		})
	}
}

// dialUntilAccepted tries to connect for 5 s at a time, and pauses between the attempts.
func (h *host) dialUntilAccepted(to netip.AddrPort, pause time.Duration) *tcpConn {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 5*sec)
		conn, err := h.dial(ctx, to, 0)
		cancel()
		if err == nil {
			return conn.(*tcpConn)
		}
		time.Sleep(pause)
	}
}
