package quicmon

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlogwriter"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/internal/socket"
)

// The other tests imitate quic-go's events. This one fails if a release of quic-go reports its probes differently.
func TestRealRetransmissionsAreWithheld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := netip.MustParseAddrPort("127.0.0.1:4747")
		meter := socket.NewMeter()
		udp, err := socket.OpenUDP(memnet.New(), silent, socket.UDPConfig{Meter: meter})
		if err != nil {
			t.Fatal(err)
		}
		defer udp.Close()
		transport := &quic.Transport{Conn: udp}
		defer transport.Close()

		monitor := New(udp, silent)
		go transport.Dial(t.Context(), net.UDPAddrFromAddrPort(silent), &tls.Config{}, &quic.Config{
			HandshakeIdleTimeout: time.Hour,
			Tracer:               func(context.Context, bool, quic.ConnectionID) qlogwriter.Trace { return monitor },
		})
		synctest.Wait()
		flight, _ := meter.Total()

		time.Sleep(slowestAnswer - time.Second)
		if sent, _ := meter.Total(); sent != flight {
			t.Errorf("%d bytes left, want only the first flight of %d", sent, flight)
		}
		if _, ok := udp.Held(&monitor.held); !ok {
			t.Error("the socket holds no withheld packet")
		}

		time.Sleep(2 * slowestAnswer)
		if sent, _ := meter.Total(); sent == flight {
			t.Error("the first flight was never repeated")
		}
	})
}
