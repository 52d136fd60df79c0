package split

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
)

const (
	anonymous = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x1e\x00\x00"
	tlsRecord = "\x16\x03\x03\x00\x01x"
)

// acceptAll returns the hub's next n connections, in the order in which the site opened them.
func (l *link) acceptAll(n int) []*conn {
	var conns []*conn
	for range n {
		conns = append(conns, <-l.hub.accepted)
	}
	slices.SortFunc(conns, func(a, b *conn) int { return a.stream.Key().Remote.Compare(b.stream.Key().Remote) })
	return conns
}

func TestReconnectFollowsABacklogOnASlowLink(t *testing.T) {
	backlog := strings.Repeat(publish0, 10000) // It takes 22 s.
	for name, test := range map[string]struct {
		first, second string
		waits         bool
	}{
		"the same client":     {connect, connect, true},
		"inside TLS":          {tlsRecord, tlsRecord, true},
		"another client":      {connect, strings.Replace(connect, "id", "ID", 1), false},
		"without identifiers": {anonymous, anonymous, false},
	} {
		bubble(t, func(t *testing.T, l *link) {
			first, firstServer := l.connect(test.first)
			l.slowDown(500 * ms)
			go func() {
				_ = first.Send([]byte(backlog))
				_ = first.CloseWrite()
			}()
			time.Sleep(sec)
			l.site.hostShows(first.stream.Key().Local, broker, signFIN)
			go l.open().Send([]byte(test.second))
			second := l.newHost(<-l.hub.accepted, true)
			for len(locked(second, &second.got)) == 0 {
				time.Sleep(100 * ms)
			}
			if waited := locked(firstServer, &firstServer.err) == io.EOF; waited != test.waits {
				t.Errorf("%s: the new connection began after %d of %d bytes", name, len(locked(firstServer, &firstServer.got)), len(backlog))
			}
		})
	}
}

// A short backlog fits into the stream, and a long one keeps the new connection's bytes out of its own stream.
// The client has lost power, and so has not closed its first connection.
func TestBacklogOfASupersededConnectionIsAnUpload(t *testing.T) {
	for _, messages := range []int{3000, 10000} {
		bubble(t, func(t *testing.T, l *link) {
			first, _ := l.connect(connect)
			l.slowDown(500 * ms)
			go first.Send([]byte(strings.Repeat(publish0, messages)))
			time.Sleep(100 * ms)
			leg := Leg{l.open().conn}
			go leg.Send([]byte(connect))
			client := first.stream.Key().Local.Addr()
			for range 3 {
				time.Sleep(sec)
				pause, hasUpload := l.site.UploadPause(client, broker)
				if !hasUpload || pause != 0 || leg.Unacknowledged() != len(connect) {
					t.Errorf("%d messages: the upload (%v) has paused for %v, and %d bytes wait", messages, hasUpload, pause, leg.Unacknowledged())
				}
			}
			time.Sleep(time.Minute)
			if _, hasUpload := l.site.UploadPause(client, broker); hasUpload || leg.Unacknowledged() != 0 {
				t.Errorf("%d messages: in the end, there is an upload (%v), and %d bytes wait", messages, hasUpload, leg.Unacknowledged())
			}
		})
	}
}

func TestStuckPredecessorDelaysAConnectOnlyBriefly(t *testing.T) {
	const timeout = conncore.PredecessorTimeout + 4*delay
	bubble(t, func(t *testing.T, l *link) {
		first := l.open()
		go first.Send([]byte(connect + strings.Repeat(publish0, stream.InitialWindow)))
		firstServer := <-l.hub.accepted
		firstServer.TryRead(make([]byte, 100)) // The broker reads no more.
		time.Sleep(sec)
		began := l.now()
		l.open().send(connect)
		if took := l.now() - began; took != timeout {
			t.Errorf("the site held the CONNECT for %v", took)
		}
		second := l.newHost(<-l.hub.accepted, true)
		time.Sleep(timeout)
		second.want("", nil)
		time.Sleep(sec)
		second.want(connect, nil)
	})
}

func TestPredecessorThatNeverStopsIsOvertaken(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		first, firstServer := l.connect(connect)
		l.slowDown(10 * ms)
		go first.Send([]byte(strings.Repeat("\x30\xff\x7f\x00\x01t"+strings.Repeat("x", 16380), 2*conncore.MaxLeadOfClient/16384)))
		synctest.Wait()
		l.open().send(connect)
		if n := len(locked(firstServer, &firstServer.got)); n < conncore.MaxLeadOfClient/2 || n > conncore.MaxLeadOfClient*3/2 {
			t.Errorf("the CONNECT left after %d bytes of the old connection", n)
		}
		first.Reset()
	})
}

func TestPredecessorFromTheSameAddressHasAShortLead(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		first, firstServer := l.connect(tlsRecord)
		l.slowDown(10 * ms)
		go first.Send([]byte(strings.Repeat(tlsRecord, conncore.MaxLeadOfAddress)))
		synctest.Wait()
		l.site.hostShows(first.stream.Key().Local, broker, signFIN)
		first.lock()
		before := first.stream.Written()
		first.unlock()
		l.open().send(tlsRecord)
		first.lock()
		lead := first.stream.Written() - before
		first.unlock()
		if got := len(locked(firstServer, &firstServer.got)); lead < conncore.MaxLeadOfAddress || lead > 2*conncore.MaxLeadOfAddress {
			t.Errorf("the old connection wrote %d more bytes, and its server has %d", lead, got)
		}
		first.Reset()
	})
}

// The attempts share one frame, in which the link reverses them, and the newest is connected first.
func TestAttemptsReachTheBrokerInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.down()
		l.hub.dialsSlowly = true
		for _, text := range []string{connectWill + publish0, connectWill, connectWill} {
			client := l.open()
			client.send(text)
			client.hangUp()
		}
		l.open().send(connectWill)
		l.up()
		conns := l.acceptAll(4)
		servers := make([]*host, len(conns))
		for i, c := range slices.Backward(conns) {
			time.Sleep(2 * conncore.PredecessorTimeout)
			if i < 3 {
				servers[3].want("", nil)
			}
			c.connected()
			servers[i] = l.newHost(c, true)
		}
		servers[0].want(connectWill+publish0, io.EOF) // It has published without waiting.
		servers[1].want("", net.ErrClosed)
		servers[2].want("", net.ErrClosed)
		servers[3].want("", nil)
		servers[0].hangUp()
		servers[3].want(connectWill, nil)
	})
}

func TestAttemptWithLaterBytesIsNotDropped(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.hub.dialsSlowly = true
		first := l.open()
		first.send(connect)
		time.Sleep(sec)
		first.send(publish0)
		first.hangUp()
		l.open().send(connect)
		c := l.acceptAll(2)[0]
		time.Sleep(sec)
		l.newHost(c, true).want(connect+publish0, io.EOF)
	})
}

func TestCONNECTInPiecesKeepsItsPlace(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		first, firstServer := l.connect(connect)
		first.hangUp()
		second := l.open()
		second.send(connect[:5])
		server := l.newHost(<-l.hub.accepted, true)
		time.Sleep(sec)
		second.send(connect[5:])
		time.Sleep(sec)
		server.want(connect[:5], nil)
		firstServer.hangUp()
		server.want(connect[5:], nil)
	})
}

func TestClientsAreForgotten(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		for _, text := range []string{connect, anonymous, tlsRecord, connect} {
			client, server := l.connect(text)
			client.hangUp()
			time.Sleep(sec)
			server.hangUp()
			time.Sleep(sec)
			client.Close()
		}
		time.Sleep(sec)
		for _, g := range []*gateway{l.site, l.hub} {
			g.mu.Lock()
			if g.link.Clients.Len() != 0 || len(g.conns) != 0 {
				t.Errorf("%d clients and %d connections are left", g.link.Clients.Len(), len(g.conns))
			}
			g.mu.Unlock()
		}
	})
}

func TestAttemptThatWasGivenUpFiresNoWill(t *testing.T) {
	for timeout, want := range map[time.Duration]string{0: connectWill, 30 * sec: ""} {
		bubble(t, func(t *testing.T, l *link) {
			l.down()
			client := l.open()
			client.send(connectWill)
			time.Sleep(timeout)
			client.hangUp()
			l.up()
			server := l.newHost(<-l.hub.accepted, true)
			time.Sleep(sec)
			if got := string(locked(server, &server.got)); got != want {
				t.Errorf("the client closed after %v, and the broker got %q", timeout, got)
			}
		})
	}
}

func TestConnectionThatTheServerHasLostDelaysNoOther(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		first, firstServer := l.connect(connect)
		socket := attachSocket(firstServer.conn)
		socket.backlog.Store(1)
		socket.retransmits.Store(true)
		first.hangUp()
		time.Sleep(conncore.UnheardTime)
		l.connect(connect)
	})
}
