//go:build linux

package simulate

import (
	"fmt"
	"io"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/config"
)

// A client sends a request every 10 s. The link holds one exchange up for 3 s, and later loses one packet of another.
func TestStallDoesNotSlowLaterRepairs(t *testing.T) {
	const every, stallTime = 10 * sec, 3 * sec
	s, server := newSimulator(t), netip.AddrPortFrom(lanAddr(1, 0, false), 1883)
	for _, later := range []int{2, 30} {
		for loser, packet := range []string{"request", "reply"} {
			t.Run(fmt.Sprintf("%s after %v", packet, time.Duration(later)*every), func(t *testing.T) {
				p := scripted(0, newLink(100*ms, 1e6))
				p.ownBroker, p.split, p.carriers = true, new(config.Split), []string{"quic"}
				p.script = func(w *world) {
					device, host := newLAN(w.sites[0]).boot(lanAddr(0, 0, false)), newLAN(w.sites[1]).boot(server.Addr())
					defer device.powerOff()
					defer host.powerOff()
					listener := host.listen(server.Port(), func(io.Closer) {})
					time.Sleep(firstSession)
					client := device.dialUntilAccepted(server, sec)
					echo, err := listener.AcceptTCP()
					must(err)
					go func() {
						defer echo.Close()
						io.Copy(echo, echo)
					}()
					exchange := func() time.Duration {
						began, message := w.now(), []byte("\x17\x03\x03\x00\x01x")
						client.Write(message)
						_, err := io.ReadFull(client, message)
						must(err)
						defer w.sleepUntil(began + every)
						return w.now() - began
					}
					for range 5 {
						exchange()
					}
					resumesAt, held := w.now()+stallTime, time.Duration(0)
					w.dropFor(stallTime, func(t *transit) bool {
						held++ // This keeps the packets in order.
						t.delay += resumesAt - w.now() + held
						return false
					})
					for range later {
						exchange()
					}
					w.dropFor(80*ms, func(t *transit) bool { return t.from.site.number == loser })
					took := exchange()
					if took < 200*ms {
						t.Errorf("no packet was lost")
					}
					atMost(t, "seconds", took.Seconds(), 1)
					client.Close()
					time.Sleep(aftermath)
				}
				s.check(t, p)
			})
		}
	}
}
