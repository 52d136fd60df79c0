//go:build linux

package simulate

import (
	"bytes"
	"io"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/config"
)

// Small segments fill a gVisor reader's memory before its window closes. It then drops further ones in silence.
func TestPausedReaderOfSmallSegmentsKeepsItsConnection(t *testing.T) {
	const messages, pause = 300, 5 * minute
	s, message := newSimulator(t), []byte("a small message")
	for reader, name := range []string{"client", "server"} {
		t.Run(name, func(t *testing.T) {
			server := netip.AddrPortFrom(lanAddr(1, 0, reader == 1), 4222)
			p := scripted(0, newLink(100*ms, 1e6))
			p.ownBroker, p.split = true, new(config.Split)
			p.script = func(w *world) {
				device, host := newLAN(w.sites[0]).boot(lanAddr(0, 0, reader == 1)), newLAN(w.sites[1]).boot(server.Addr())
				defer device.powerOff()
				defer host.powerOff()
				listener := host.listen(server.Port(), func(io.Closer) {})
				time.Sleep(firstSession)
				client := device.dialUntilAccepted(server, sec)
				accepted, err := listener.AcceptTCP()
				must(err)
				ends := [2]*tcpConn{client, accepted.(*tcpConn)}
				for range messages {
					ends[1-reader].Write(message)
					time.Sleep(50 * ms)
				}
				time.Sleep(pause)
				ends[1-reader].Close()
				got, err := io.ReadAll(ends[reader])
				if err != nil || !bytes.Equal(got, bytes.Repeat(message, messages)) {
					t.Errorf("the reader got %d of %d bytes, and %v", len(got), messages*len(message), err)
				}
				ends[reader].Close()
				time.Sleep(aftermath)
			}
			s.check(t, p)
		})
	}
}
