package split

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

const connectForAMinute = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"

func TestResetClientsEndsTheServersSideDuringAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		_, server := l.connect(connectForAMinute)
		leaver, finished := l.connect(connectForAMinute)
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

func TestHeartbeatIsOverdueOnlyInAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, _ := l.connect(connectForAMinute)
		hub := l.hub.Peer
		for i := range 600 {
			if i%30 == 0 {
				client.send(ping)
			}
			time.Sleep(sec)
			if got := hub.HeartbeatOverdue(); got != 0 {
				t.Fatalf("after %d s on a working link, the heartbeat is overdue by %v", i, got)
			}
		}
		l.down()
		time.Sleep(hub.Status().Heartbeat * 9 / 8)
		if hub.HeartbeatOverdue() == 0 {
			t.Error("the heartbeat is not overdue after an outage that is an eighth longer")
		}
	})
}
