package split

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestResetClientsEndsTheServersSideDuringAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		const connect = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00" // The keepalive is one minute.
		_, server := l.connect(connect)
		leaver, finished := l.connect(connect)
		_ = leaver.CloseWrite()
		time.Sleep(time.Minute / 2)
		l.down()

		hub := l.hub.Peer
		other := netip.AddrPortFrom(broker.Addr(), broker.Port()+1)
		if n := hub.ResetClients(other); n != 0 || hub.HasClients(other) || !hub.HasClients(broker) {
			t.Errorf("another server has %d resets, or HasClients is wrong; want only clients of %v", n, broker)
		}
		n := hub.ResetClients(broker)
		synctest.Wait()
		if n != 1 || !server.core.IsAborted() || finished.core.IsAborted() || hub.HasClients(broker) {
			t.Errorf("%d resets; the open connection is reset: %v, and the closed one: %v; want 1, true and false",
				n, server.core.IsAborted(), finished.core.IsAborted())
		}
	})
}
