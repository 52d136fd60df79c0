package split

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// A drain closes the connections of a protocol that it does not know, unless that may be TLS.
const unknownProtocol = "\x00\xfe\x03"

// acknowledgeSlowly lets a host acknowledge one byte of its backlog after each pause.
func acknowledgeSlowly(t *testing.T, s *fakeSocket, pause time.Duration) {
	t.Helper()
	for s.backlog.Load() > 0 {
		time.Sleep(pause)
		if s.reset.Load() {
			t.Fatalf("the host was reset before it had the last %d bytes", s.backlog.Load())
		}
		s.acknowledge()
	}
}

func TestResetWaitsForTheHostsACK(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(tlsRecord)
		socket := attachSocket(client.conn)
		socket.backlog.Store(3)
		server.send("bye")
		server.Reset()
		acknowledgeSlowly(t, socket, conncore.ResetStallTimeout-sec)
		client.want("bye", net.ErrClosed)
	})
}

func TestHostThatNeverReadsIsReset(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(tlsRecord)
		socket := attachSocket(client.conn)
		socket.backlog.Store(3)
		server.Reset()
		time.Sleep(conncore.ResetStallTimeout + sec)
		if !socket.reset.Load() {
			t.Error("the connection is still there")
		}
	})
}

func TestDrainWaitsForTheHostsACK(t *testing.T) {
	for backlog, want := range map[int64]time.Duration{3: 12 * sec, 100: MaxDrain} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(tlsRecord)
			socket := attachSocket(client.conn)
			socket.backlog.Store(backlog)
			go func() {
				for socket.backlog.Load() > 0 {
					time.Sleep(4 * sec)
					socket.acknowledge()
				}
				client.Close()
				server.Close()
			}()
			began := l.now()
			l.site.Drain()
			if took := l.now() - began; took < want || took > want+sec {
				t.Errorf("with a backlog of %d, it took %v", backlog, took)
			}
		})
	}
}

// Split mode is turned off and on again, and the second change must not cut the drain of the first short.
func TestNewOfferWaitsForTheDrain(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(unknownProtocol)
		backlog := strings.Repeat("x", 2*stream.InitialWindow)
		l.slowDown(500 * ms)
		go client.Send([]byte(backlog))
		synctest.Wait()
		renewed := make(chan struct{})
		for _, on := range []bool{false, true} {
			l.site.proxy.enabled.Store(on)
			l.site.RenewOffer(func() { close(renewed) })
		}
		<-renewed
		l.down()
		server.want(backlog, io.EOF)
	})
}

// The relay of such a connection flushes the host, which takes a quarter of an hour if that is dead.
func TestHostThatIsAttachedAfterTheAbortIsReset(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client := l.open()
		client.Reset()
		socket := attachSocket(client.conn)
		time.Sleep(conncore.ResetStallTimeout - sec)
		isEarly := socket.reset.Load()
		time.Sleep(2 * sec)
		if isEarly || !socket.reset.Load() {
			t.Errorf("the host was reset early: %v, and in the end: %v", isEarly, socket.reset.Load())
		}
	})
}

func TestDrainWaitsForASlowLink(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(unknownProtocol)
		backlog := strings.Repeat("x", 2*stream.InitialWindow) // It takes 12 s.
		l.slowDown(500 * ms)
		go client.Send([]byte(backlog))
		synctest.Wait()
		l.site.Drain()
		server.want(backlog, io.EOF)
	})
}

// A tunnel over TCP repeats a lost segment only after several times the delay of the link's queue.
func TestDrainWaitsLongerBehindAQueue(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(unknownProtocol)
		backlog := strings.Repeat("x", 8*stream.MaxSegment)
		l.slowDown(2 * sec)
		go client.Send([]byte(backlog))
		synctest.Wait()
		time.AfterFunc(3*sec, func() { l.slowDown(2 * drainStallTimeout) })
		time.AfterFunc(5*sec, func() { l.slowDown(0) })
		l.hub.Drain()
		server.want(backlog, io.EOF)
	})
}

// The client could take a close as proof that its bytes have arrived.
func TestDrainResetsIfThePeerNeverAnswers(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(unknownProtocol)
		l.slowDown(2 * MaxDrain)
		client.send("first")
		time.Sleep(15 * sec)
		client.send("held")
		l.hub.Drain()
		server.want("first", io.EOF)
		client.want("", net.ErrClosed)
	})
}

// The host has gone while its stack still holds bytes, and the other host goes on writing but does not read them.
func TestBytesOfABrokenHostWaitOnlyWhileTheyMove(t *testing.T) {
	for isLinkDown, want := range map[bool]bool{false: true, true: false} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.open()
			socket := attachSocket(client.conn)
			server := <-l.hub.accepted
			_ = server.Send([]byte("x"))
			time.Sleep(sec)
			socket.ended.Store(true)
			if isLinkDown {
				l.down()
			}
			go client.Send(make([]byte, 4*stream.InitialWindow))
			for range (conncore.CheckInterval+conncore.ResetStallTimeout)/sec - 2 {
				_ = server.Send([]byte("x"))
				time.Sleep(sec)
			}
			isEarly := socket.reset.Load()
			time.Sleep(2 * sec)
			if isEarly || socket.reset.Load() != want {
				t.Errorf("with the link down %v, the reset comes early: %v, and in time: %v", isLinkDown, isEarly, socket.reset.Load())
			}
		})
	}
}

func TestLegShowsItsResetWithoutARead(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(tlsRecord)
		before := Leg{client.conn}.Err()
		server.Reset()
		time.Sleep(sec)
		if after := (Leg{client.conn}).Err(); before != nil || after != net.ErrClosed {
			t.Errorf("the error is %v before the reset, and %v after it", before, after)
		}
	})
}

// A report behind the stream's bytes would make the hub reset it.
func TestHandshakeIsReportedOnlyBeforeTheFirstByte(t *testing.T) {
	for text, want := range map[string]bool{"": true, tlsRecord: false} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.open()
			client.send(text)
			time.Sleep(sec)
			Leg{client.conn}.ReportHandshake(nil)
			time.Sleep(sec)
			client.lock()
			_, isReported := client.stream.Take() // This hub declines whatever it is asked.
			client.unlock()
			client.want("", nil)
			if isReported != want {
				t.Errorf("after %q, the handshake is reported: %v", text, isReported)
			}
		})
	}
}

func TestTCPKeepaliveSparesSleepingMQTTClients(t *testing.T) {
	silenceLimit := func(s *fakeSocket) time.Duration {
		config := s.keepalive.Load()
		return config.Idle + time.Duration(config.Count)*config.Interval
	}
	for text, sleep := range map[string]time.Duration{
		strings.Replace(connect, "\x00\x1e", "\x00\x00", 1): 0,
		strings.Replace(connect, "\x00\x1e", "\xff\xff", 1): 0xffff * sec * 4,
		tlsRecord: time.Hour,
	} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.open()
			atSite := attachSocket(client.conn)
			client.send(text)
			atHub := attachSocket(<-l.hub.accepted)
			if got := silenceLimit(atSite); got < sleep || sleep == 0 && got > time.Minute || silenceLimit(atHub) > time.Minute {
				t.Errorf("%q: the client may be silent for %v, and the server for %v", text, got, silenceLimit(atHub))
			}
		})
	}
}

// Without a keepalive, a broker may pause for any time. Only a host that is gone ends the connection.
func TestHostThatAcknowledgesNothingIsReset(t *testing.T) {
	for retransmits, want := range map[bool]error{false: nil, true: net.ErrClosed} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(strings.Replace(connect, "\x1e", "\x00", 1))
			socket := attachSocket(server.conn)
			socket.backlog.Store(2)
			socket.retransmits.Store(retransmits)
			time.Sleep(conncore.CheckInterval + conncore.DeadHostTime - sec)
			client.want("", nil)
			time.Sleep(2 * sec)
			client.want("", want)
		})
	}
}

// With TLS, or between two writes, the backlog of a connection does not grow by the bytes that it has been given.
func TestFurtherBytesDoNotKeepADeadHostAlive(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(strings.Replace(connect, "\x1e", "\x00", 1))
		socket := attachSocket(server.conn)
		socket.heardAt.Store(new(time.Now()))
		socket.retransmits.Store(true)
		for range conncore.SilenceLimit/sec + 1 {
			socket.backlog.Add(int64(len(publish0)) + 22)
			_ = client.Send([]byte(publish0))
			time.Sleep(sec)
		}
		if !socket.reset.Load() {
			t.Error("the dead host still has its connection")
		}
	})
}

// An old kernel shows a host's segments only by their age.
func TestHostThatIsHeardDuringRetransmissionsLives(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(strings.Replace(connect, "\x1e", "\x00", 1))
		socket := attachSocket(server.conn)
		socket.backlog.Store(2)
		socket.retransmits.Store(true)
		for range 20 {
			socket.heardAt.Store(new(time.Now().Add(-ms)))
			time.Sleep(10 * sec)
		}
		client.want("", nil)
	})
}

// A host's one-minute timeout starts at its last segment, and not when it is sent the
// bytes that it fails to acknowledge.
func TestBytesDoNotRestartAHostsSilence(t *testing.T) {
	for silence, left := range map[time.Duration]time.Duration{
		0:        conncore.SilenceLimit,
		20 * sec: conncore.SilenceLimit - 20*sec,
		42 * sec: conncore.SilenceLimit - 42*sec,
		54 * sec: conncore.CheckInterval + conncore.UnheardTime,
	} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(strings.Replace(connect, "\x1e", "\x00", 1))
			socket := attachSocket(server.conn)
			socket.heardAt.Store(new(time.Now().Add(-silence)))
			socket.backlog.Store(2)
			socket.retransmits.Store(true)
			time.Sleep(left - sec/2)
			if socket.reset.Load() {
				t.Errorf("after a silence of %v, the host is reset before %v", silence, left)
			}
			time.Sleep(sec + sec/2)
			client.want("", net.ErrClosed)
		})
	}
}

func TestSleepingClientMayMissAMessage(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connectRare)
		socket := attachSocket(client.conn)
		socket.backlog.Store(2)
		socket.retransmits.Store(true)
		server.send(publish0)
		time.Sleep(20 * time.Minute)
		server.want("", nil)
	})
}

// The relay no longer reads from a host that has closed its side.
func TestResetAfterAHalfCloseCrosses(t *testing.T) {
	for seen, within := range map[bool]time.Duration{true: sec, false: conncore.CheckInterval + sec} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(tlsRecord)
			socket, atServer := attachSocket(client.conn), attachSocket(server.conn)
			client.hangUp()
			time.Sleep(time.Minute)
			socket.ended.Store(true)
			if seen {
				l.site.hostShows(client.stream.Key().Local, broker, signReset)
			}
			time.Sleep(within)
			if !atServer.reset.Load() {
				t.Errorf("the server still has the connection after %v", within)
			}
		})
	}
}

func TestSmallerHeartbeatAppliesAtBothEnds(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.down()
		options := *l.hub.proxy.options.Load()
		options.Heartbeat = 10 * sec
		l.hub.proxy.options.Store(&options)
		l.up()
		client, _ := l.connect(connect)
		l.down()
		time.Sleep(15 * sec)
		client.send(ping)
		client.want("", nil)
		if site, hub := l.site.Status().Heartbeat, l.hub.Status().Heartbeat; site != 10*sec || hub != 10*sec {
			t.Errorf("the site's heartbeat is %v, and the hub's %v", site, hub)
		}
	})
}

func TestDrainTimeoutFollowsTheRoundTrip(t *testing.T) {
	for rtt, want := range map[time.Duration]time.Duration{2 * delay: drainStallTimeout, 2 * sec: 2 * sec * drainTrips, 10 * sec: MaxDrain} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.site.clients.open(l.nextClient(), broker, false)
			l.newHost(<-l.hub.accepted, false).send("x")
			time.Sleep(sec)
			client.TryRead(make([]byte, 1)) // The write to the host never returns.
			time.Sleep(sec)
			now := client.lock()
			defer client.unlock()
			l.site.link.RTT = rtt
			d := drain{peer: l.site.Peer, limit: now + MaxDrain, progress: make(map[*conn]int64)}
			d.followBacklog(now, 0)
			if got := d.deadline - now; got != want {
				t.Errorf("with a round trip of %v, a backlog gets %v, want %v", rtt, got, want)
			}
		})
	}
}

func TestDrainAllowsForTheQueueOfTheSlowestLink(t *testing.T) {
	const atStall = slowestLink * int(drainStallTimeout/sec)
	for queued, want := range map[int]time.Duration{
		atStall - 1: drainStallTimeout,
		atStall:     drainStallTimeout,
		atStall + 1: drainStallTimeout + sec/slowestLink,
		4 * atStall: 4 * drainStallTimeout,
		5 * atStall: 4*drainStallTimeout + sec/2, // This is the drain's limit.
	} {
		bubble(t, func(t *testing.T, l *link) {
			client := l.site.clients.open(l.nextClient(), broker, false)
			l.newHost(<-l.hub.accepted, false).send("x")
			time.Sleep(sec)
			client.TryRead(make([]byte, 1)) // The write to the host never returns.
			time.Sleep(sec)
			client.Send(make([]byte, queued))
			now := client.lock()
			defer client.unlock()
			d := drain{peer: l.site.Peer, limit: now + 4*drainStallTimeout + sec/2, progress: make(map[*conn]int64)}
			d.followBacklog(now, 0)
			if got := d.deadline - now; got != want {
				t.Errorf("with %d unacknowledged bytes, a backlog gets %v, want %v", client.stream.Unacknowledged(), got, want)
			}
		})
	}
}

func TestDrainDoesNotAcceptForASilentServer(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.hub.dialsSlowly = true
		result := l.syn(l.nextClient())
		<-l.hub.accepted
		l.hub.Drain()
		if a := <-result; a.err != netstack.ErrNoAnswer {
			t.Errorf("the client got %+v", a)
		}
	})
}

func TestDrainWaitsForARepeatedSYN(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.hub.dialsSlowly = true
		l.open().send(unknownProtocol)
		server := <-l.hub.accepted
		go l.hub.Drain()
		time.Sleep(3 * sec)
		server.connected()
		reader := l.newHost(server, false)
		time.Sleep(sec)
		reader.want(unknownProtocol, io.EOF)
	})
}

// Without memory, a stream sends 4 KiB in each round trip, and the last segment of those is short.
func TestDrainWaitsForAPeerThatLacksMemory(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(unknownProtocol)
		l.site.SetMemory(stream.Cost)
		backlog := strings.Repeat("x", 300<<10)
		go client.Send([]byte(backlog))
		time.Sleep(sec)
		l.hub.Drain()
		server.want(backlog, io.EOF)
	})
}

// Over TCP, a gap of a few seconds ends the epoch, and the next one follows at once.
func TestDrainOutlastsAnEpoch(t *testing.T) {
	for _, name := range []string{"site", "hub"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, l *link) {
				client, server := l.connect(unknownProtocol)
				l.slowDown(100 * ms)
				backlog := strings.Repeat("x", 100<<10)
				go client.Send([]byte(backlog))
				time.Sleep(200 * ms)
				go map[string]*gateway{"site": l.site, "hub": l.hub}[name].Drain()
				time.Sleep(300 * ms)
				l.down()
				if len(locked(server, &server.got)) == len(backlog) {
					t.Fatal("the backlog has crossed before the gap")
				}
				time.Sleep(3 * sec)
				l.up()
				time.Sleep(MaxDrain)
				server.want(backlog, io.EOF)
			})
		})
	}
}

// The backlog on a slow link keeps the drain's own deadline beyond the wait for an epoch.
func TestDrainWaitsForAnEpochUpToItsBound(t *testing.T) {
	for gap, goesOn := range map[time.Duration]bool{epochTimeout - ms: true, epochTimeout + ms: false} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(unknownProtocol)
			l.slowDown(100 * ms)
			backlog := strings.Repeat("x", 100<<10)
			go client.Send([]byte(backlog))
			time.Sleep(200 * ms)
			drained := make(chan time.Duration, 1)
			go func() {
				l.site.Drain()
				drained <- l.now()
			}()
			time.Sleep(300 * ms)
			l.down()
			time.Sleep(gap)
			returnedAt := l.now()
			l.up()
			if endedAt := <-drained; (endedAt > returnedAt) != goesOn {
				t.Errorf("after a gap of %v, the link returned at %v, and the drain ended at %v", gap, returnedAt, endedAt)
			}
			if goesOn {
				server.want(backlog, io.EOF)
			}
		})
	}
}

func TestDrainWaitsOnlyForAPeerThatWasPresent(t *testing.T) {
	for wasPresent, limit := range map[bool]time.Duration{false: 0, true: 2 * drainStallTimeout} {
		bubble(t, func(t *testing.T, l *link) {
			client, _ := l.connect(connect)
			client.send(publish0)
			if wasPresent {
				time.AfterFunc(ms, l.down)
			} else {
				l.down()
			}
			began := l.now()
			l.site.Drain()
			if took := l.now() - began; took > limit {
				t.Errorf("the peer was present: %v; the drain took %v, want at most %v", wasPresent, took, limit)
			}
		})
	}
}

// When both gateways stop together, the news of the first one's stop arrives during the other's drain.
func TestDrainDoesNotWaitForAPeerThatHasShutDown(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, _ := l.connect(connect)
		client.send(publish0)
		l.slowDown(100 * ms)
		time.AfterFunc(ms, func() { l.site.End(tunnel.ReasonShutdown) })
		began := l.now()
		l.site.Drain()
		if took := l.now() - began; took > ms {
			t.Errorf("the drain took %v", took)
		}
	})
}

func TestResetOverTCPIsAShutdownOnlyWithADrain(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		isShutdown := func() bool {
			l.hub.mu.Lock()
			defer l.hub.mu.Unlock()
			return l.hub.isShutdown(&tunnel.ResetError{Remote: true})
		}
		l.connect(connect)
		time.Sleep(3 * sec)
		if isShutdown() {
			t.Error("a reset counts as a shutdown, although the peer may hold bytes of a connection")
		}
		time.AfterFunc(300*ms, func() {
			if !isShutdown() {
				t.Error("a reset during the peer's drain does not count as a shutdown")
			}
		})
		l.site.Drain()
	})
}

func TestDrainResetsTLSAfterItsBytes(t *testing.T) {
	for _, name := range []string{"site", "hub"} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(tlsRecord)
			client.send(tlsRecord)
			server.send(tlsRecord)
			go map[string]*gateway{"site": l.site, "hub": l.hub}[name].Drain()
			time.Sleep(sec)
			client.want(tlsRecord, net.ErrClosed)
			server.want(tlsRecord, net.ErrClosed)
		})
	}
}

// A gateway that stops resets the streams that may carry TLS, so a FIN that follows a flush is the host's.
func TestFINAfterAFlushIsPassedOn(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(tlsRecord)
		server.send(tlsRecord)
		now := server.lock()
		l.hub.link.Session.Flush(now)
		server.core.CloseWrite(now)
		server.unlock()
		time.Sleep(sec)
		client.want(tlsRecord, io.EOF)
	})
}
