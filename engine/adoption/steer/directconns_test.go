package steer

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/host/hostconns"
)

var program = endpoint("198.51.100.2:5000")

func attempt(client netip.AddrPort, translated string, age time.Duration) hostconns.Conn {
	c := tracked(client, translated)
	c.Handshake = hostconns.Unanswered
	c.Idle = age
	return c
}

func TestStartBesideAnAttempt(t *testing.T) {
	const enters, deflects = "rules:2 rules:2", "untrack:10.1.0.10:4000"
	answered := attempt(device, "198.51.100.2:9", 0)
	answered.Handshake = hostconns.Answered
	for name, test := range map[string]struct {
		conn           hostconns.Conn
		lacksCtnetlink bool
		want           string
	}{
		"masqueraded":             {conn: attempt(device, "198.51.100.2:9", 0), want: deflects + " rules:2 " + deflects + " rules:2"},
		"answered":                {conn: answered},
		"without ctnetlink":       {conn: attempt(device, "198.51.100.2:9", 0), lacksCtnetlink: true},
		"routed":                  {conn: attempt(device, "", maxAttemptAge-1)},
		"own program":             {conn: attempt(program, "", 0), want: enters},
		"masqueraded own program": {conn: attempt(program, "198.51.100.2:9", 0), want: enters},
		"abandoned":               {conn: attempt(device, "", maxAttemptAge), want: enters},
		"from another LAN":        {conn: attempt(endpoint("10.1.9.10:1"), "198.51.100.2:9", 0), want: enters},
		"from the tunnel address": {conn: attempt(masqueraded, "", 0), want: enters},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.cfg.IsOwn = func(a netip.Addr) bool { return a == program.Addr() || a == masqueraded.Addr() }
				s.cfg.Paths = s.paths()
				s.notesUntrack = true
				s.lacksCtnetlink = test.lacksCtnetlink
				s.track(test.conn)
				s.setDown(true)
				s.Configure(newSurvey(broker))
				s.want(time.Minute, test.want)
			})
		})
	}
}

func TestProgramThatConnectsAtTheStartIsMovedLater(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.IsOwn = func(a netip.Addr) bool { return a == program.Addr() }
		s.startRacing([]hostconns.Conn{attempt(program, "", 0)})
		s.want(sec, "spare:[198.51.100.2:5000] rules:2 rules:2")

		s.track(tracked(program, ""))
		s.want(2*handshakeTime, "")
		s.setDown(false)
		s.want(handshakeTime-stepInterval, "")
		if log := s.skip(3 * stepInterval); !strings.HasSuffix(log, "SA>"+program.Addr().String()) {
			t.Errorf("after the program's handshakes, the site has done %q, want a prompt", log)
		}
		s.skip(promptRounds * roundTime)
		s.want(time.Minute, "")
	})
}

// returnTunnel adopts the broker during an outage, which then ends.
func (s *testSite) returnTunnel(conns ...hostconns.Conn) {
	s.setDown(true)
	s.Configure(newSurvey(broker))
	s.track(conns...)
	s.setDown(false)
}

func TestReturningTunnelAwaitsAnAnsweredAttempt(t *testing.T) {
	for _, client := range []netip.AddrPort{device, program} {
		runSite(t, nil, func(s *testSite) {
			s.returnTunnel(attempt(client, "", time.Minute)) // The client has been repeating its SYN during the outage.
			s.want(sec, "")
			s.track(tracked(client, ""))
			s.want(2*handshakeTime-sec, "")
			if log := s.skip(2 * stepInterval); !strings.HasSuffix(log, "SA>"+client.Addr().String()) {
				t.Errorf("after the handshakes of %v, the site has done %q, want a prompt", client, log)
			}
		})
	}
}

func TestAttemptAtTheEndOfALullIsAwaited(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.returnTunnel(tracked(device, ""))
		s.want(sec, "")
		s.track(tracked(device, ""), attempt(neighbour(0), "", 0))
		s.want(2*handshakeTime-sec, "")
		s.want(2*stepInterval, "rules:2 SA>10.1.0.10")
	})
}

func TestMasqueradedAttemptIsNotAwaited(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.returnTunnel(attempt(device, "198.51.100.2:9", 0))
		s.want(2*stepInterval, "rules:2 rules:2")
	})
}

func TestUnansweredAttemptsAreAwaitedOnce(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.returnTunnel(attempt(neighbour(0), "", 0))
		s.want(sec, "")
		s.track(attempt(neighbour(0), "", sec), attempt(neighbour(1), "", 0), attempt(program, "", 0))
		s.want(handshakeTime-sec+2*stepInterval, "rules:2 rules:2")
	})
}

func TestAttemptsAreNoDevicesOnTheDirectPath(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.track(tracked(device, ""), attempt(neighbour(0), "", 0))
		s.setDown(true)
		s.Configure(newSurvey(broker))
		s.Site.mu.Lock()
		defer s.Site.mu.Unlock()
		if n := s.server(broker).directDevices; n != 1 {
			t.Errorf("the site counts %d devices on the direct path, want 1", n)
		}
	})
}

func TestAttemptsCrowdOutNoConnection(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		var conns []hostconns.Conn
		for port := range uint16(maxFlows + 1) {
			conns = append(conns, attempt(netip.AddrPortFrom(device.Addr().Next(), port), "", 0))
		}
		s.track(append(conns, tracked(device, ""))...)
		if l := s.connectionsTo(broker); len(l.open) != 1 || len(l.attempts) != maxFlows {
			t.Errorf("%d connections and %d attempts are listed, want 1 and %d", len(l.open), len(l.attempts), maxFlows)
		}
	})
}
