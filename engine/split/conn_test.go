package split

import (
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
	"sheaf/netstack"
)

const (
	connect     = "\x10\x0e\x00\x04MQTT\x04\x02\x00\x1e\x00\x02id" // The keepalive is 30 s.
	connectWill = "\x10\x13\x00\x04MQTT\x04\x06\x00\x1e\x00\x02id\x00\x01t\x00\x00"
	connack     = "\x20\x02\x00\x00"
	publish0    = "\x30\x04\x00\x01tx"
	publish1    = "\x32\x06\x00\x01t\x00\x01x"
	duplicate   = "\x3a\x06\x00\x01t\x00\x01x"
	puback      = "\x40\x02\x00\x01"
	ping, pong  = "\xc0\x00", "\xd0\x00"
	disconnect  = "\xe0\x00"
)

func TestIdleClientsShareOneHeartbeat(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		var clients, servers []*host
		for _, id := range []string{"aa", "bb", "cc"} {
			client, server := l.connect(strings.Replace(connect, "id", id, 1))
			clients, servers = append(clients, client), append(servers, server)
		}
		frames := l.framesDuring(func() {
			for range 21 {
				time.Sleep(30 * sec)
				for _, client := range clients {
					client.send(ping)
					client.want(pong, nil)
				}
			}
		})
		site, hub := l.site.Status(), l.hub.Status()
		if frames != 2*9 || site.PingsAnswered != 63 || site.LocalKeepalives != 3 || hub.PingsSent != 3*31 || hub.Expired != 0 {
			t.Errorf("%d frames in ten minutes; site %+v, hub %+v", frames, site, hub)
		}
		servers[0].want("", nil)
	})
}

func TestTrafficReplacesTheHeartbeat(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(strings.Replace(connect, "\x1e", "\x3c", 1))
		if n := l.framesDuring(func() {
			for i := range time.Duration(10) {
				time.Sleep(time.Minute - 100*ms + i%2*sec)
				server.send(publish1)
				time.Sleep(100 * ms)
				client.want(publish1, nil)
				client.send(puback)
			}
			time.Sleep(sec)
		}); n != 2*10 {
			t.Errorf("%d frames for ten commands", n)
		}
	})
}

func TestOnlyTheBrokerAcknowledges(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		client.send(publish1)
		time.Sleep(10*sec + delay - 1)
		server.want("", nil)
		time.Sleep(10 * sec)
		server.want(publish1, nil)
		client.want("", nil)
		server.send(puback)
		time.Sleep(burst + delay)
		client.want(puback, nil)
	})
}

func TestSilentBrokerEndsTheConnection(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		server.mu.Lock()
		server.answer = false
		server.mu.Unlock()
		time.Sleep(14 * sec) // The hub's first ping has been unanswered for 4 s.
		client.send(ping)
		client.want(pong, nil)
		time.Sleep(9 * sec)
		client.send(ping)
		time.Sleep(16 * sec)
		client.want("", nil)
		time.Sleep(2 * sec)
		client.want("", io.EOF)
	})
}

func TestBothGatewaysStopWhenTheLinkFails(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		l.down()
		for range 3 {
			time.Sleep(29 * sec)
			client.send(ping)
			client.want(pong, nil)
		}
		time.Sleep(3 * sec) // The link has been down for 1.5 heartbeats.
		pings := locked(server, &server.pings)
		for range 4 {
			client.send(ping)
			time.Sleep(30 * sec)
			client.want("", nil)
		}
		if n := locked(server, &server.pings); pings == 0 || n != pings {
			t.Errorf("the broker got %d pings, and then %d", pings, n)
		}
		l.up()
		client.want(strings.Repeat(pong, 4), nil)
		if n := locked(server, &server.pings); n != pings+1 {
			t.Errorf("%d pings after the link returned", n-pings)
		}
	})
}

func TestConnectionsSurviveEpochsButNotRestarts(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		client.send("one")
		server := l.newHost(<-l.hub.accepted, false)
		client.send("two")
		time.Sleep(burst + delay/2)
		l.down()
		time.Sleep(retention - 1)
		l.up()
		time.Sleep(sec)
		server.want("onetwo", nil)

		l.down()
		l.hub = l.newGateway(burst)
		l.up()
		time.Sleep(sec)
		client.want("", net.ErrClosed)
		server.Reset()
	})
}

func TestLongOutageResetsBothEnds(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		server := l.newHost(<-l.hub.accepted, false)
		l.down()
		l.hub.Offer() // A handshake that never ends keeps the hub's session.
		time.Sleep(retention + 1)
		client.want("", net.ErrClosed)
		server.want("", nil)
		l.up()
		time.Sleep(sec)
		server.want("", net.ErrClosed)
	})
}

func TestResetFollowsTheData(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		client.send(publish0 + publish1)
		client.Reset()
		time.Sleep(burst + delay)
		server.send(puback) // An error here would make the relay drop the messages.
		server.want(publish0+publish1, nil)
		time.Sleep(conncore.ResetLinger)
		server.want("", net.ErrClosed)
		if n := l.site.Status().Abandoned; n != 1 {
			t.Errorf("%d abandoned", n)
		}
	})
}

func TestRefusalArrivesAsAReset(t *testing.T) {
	for cause, next := range map[error]Verdict{io.ErrUnexpectedEOF: Open, netstack.ErrFull: Pass} {
		bubble(t, func(t *testing.T, l *link) {
			l.hub.dialsSlowly = true
			client := l.open()
			(<-l.hub.accepted).fail(cause)
			time.Sleep(burst + delay)
			client.want("", net.ErrClosed)
			if v := l.site.clients.admit(l.now(), netip.MustParseAddrPort("10.1.0.7:9"), broker); v != next {
				t.Errorf("after %v, the next SYN gets %v", cause, v)
			}
		})
	}
}

func TestSYNWaitsUntilThePeerHasBeenHeard(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		g, client := l.newGateway(burst), netip.MustParseAddrPort("10.1.0.7:9")
		if v := g.clients.admit(l.now(), client, broker); v != Wait {
			t.Errorf("before the first epoch: %v", v)
		}
		g.Decline()
		v, s := g.clients.admit(l.now(), client, broker), g.Status()
		if v != Pass || s.Active || !strings.Contains(s.Why, "no [split] table") {
			t.Errorf("after an epoch without an offer: %v, %+v", v, s)
		}
	})
}

func TestCloseAndNextConnectWaitForTheBroker(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		first, firstServer := l.connect(connect)
		first.send(publish0 + disconnect)
		first.hangUp()
		time.Sleep(sec)
		first.want("", nil)
		l.open().send(connect)
		second := l.newHost(<-l.hub.accepted, true)
		firstServer.want(publish0+disconnect, io.EOF)
		time.Sleep(sec)
		second.want("", nil) // The broker has not finished with the first connection.
		firstServer.hangUp()
		second.want(connect, nil)
		second.send(connack)
		time.Sleep(sec)
		first.want("", io.EOF)
		first.Close()
		if site, hub := l.site.Status(), l.hub.Status(); site.Connections != 1 || hub.Connections != 1 || site.Reserved != stream.Cost {
			t.Errorf("site %+v, hub %+v", site, hub)
		}
	})
}

func TestBackpressureIsNoSilence(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		client.send(strings.Replace(connect, "\x1e", "\x01", 1))
		server := <-l.hub.accepted
		server.TryRead(make([]byte, 100))
		server.Send([]byte(connack))
		time.Sleep(burst + delay)
		synctest.Wait()
		flood := strings.Repeat(publish0, stream.InitialWindow)
		done := make(chan error)
		go func() { done <- client.Send([]byte(flood)) }()
		for range 100 { // The broker is alive, but does not read.
			time.Sleep(500 * ms)
			server.Send([]byte(publish0))
		}
		select {
		case err := <-done:
			t.Fatalf("Send returned %v", err)
		default:
		}
		reader := l.newHost(server, true)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		client.send(ping + puback)
		time.Sleep(sec)
		reader.want(flood+puback, nil)
	})
}

func TestDrainDeliversWhatWaitsAtBothEnds(t *testing.T) {
	for _, name := range []string{"site", "hub"} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(connect)
			l.decodeSlowly(ms) // The drain sees the answer to its flush before the bytes in the same frame.
			client.send(publish0)
			server.send(publish0)
			go map[string]*gateway{"site": l.site, "hub": l.hub}[name].Drain()
			time.Sleep(sec)
			client.want(publish0, io.EOF)
			server.want(publish0, io.EOF)
		})
	}
}

// One peer's drain can end long before the gateway does, if another peer is slower.
func TestStoppingGatewayTakesNoNewConnection(t *testing.T) {
	for _, name := range []string{"site", "hub"} {
		for _, hadConnection := range []bool{false, true} {
			bubble(t, func(t *testing.T, l *link) {
				if hadConnection {
					l.connect(connect)
				}
				stopping := map[string]*gateway{"site": l.site, "hub": l.hub}[name]
				stopping.proxy.Stop()
				stopping.Drain()
				a := <-l.syn(l.nextClient())
				if a.err != netstack.ErrNoAnswer || len(l.hub.accepted) > 0 {
					t.Errorf("the %s has drained (with a connection: %v), and a new client gets %+v", name, hadConnection, a)
				}
			})
		}
	}
}

func TestDrainGivesUp(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.connect(connect) // Its hosts never close.
		began := l.now()
		l.site.Drain()
		if l.now()-began != minDrain+drainTrips*2*delay {
			t.Errorf("it took %v", l.now()-began)
		}
	})
}

func TestResentMessagesAreCounted(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, _ := l.connect(connect)
		client.send(publish1)
		time.Sleep(sec)
		client.send(duplicate)
		if n := l.site.Status().Resent; n != 1 {
			t.Errorf("%d resent", n)
		}
	})
}
