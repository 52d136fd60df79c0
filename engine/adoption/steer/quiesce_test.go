package steer

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

const resetsDevice = "R101>192.0.2.2 R501>10.1.0.10"

func (s *testSite) setRTT(rtt time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link.RTT = rtt
}

func withCertificate() Survey {
	survey := newSurvey(broker)
	survey.Servers[0].TLS = true
	return survey
}

func TestNewSettingsResetNoHandshake(t *testing.T) {
	const rtt = 600 * time.Millisecond
	for name, survey := range map[string]Survey{"give-back": newSurvey(), "certificate": withCertificate()} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.setRTT(rtt)
				s.open()
				s.Configure(survey)
				s.send(neighbour(0), syn, 1, 0, Taken)
				s.send(device, ack, 101, 501, ToHub)
				s.want(SettleTime(rtt)-1, "R0>10.1.0.100")
				if log := s.skip(stepInterval); !strings.HasPrefix(log, resetsDevice) {
					t.Errorf("after the handshakes, the site has done %q, want %q", log, resetsDevice)
				}
			})
		})
	}
}

func TestNewConnectionsResumeAfterAWait(t *testing.T) {
	for name, change := range map[string]func(*testSite){
		"certificate":   func(s *testSite) { s.Configure(withCertificate()); time.Sleep(handshakeTime + 1) },
		"adopted again": func(s *testSite) { s.Configure(newSurvey()); s.Configure(newSurvey(broker)) },
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.open()
				change(s)
				s.send(neighbour(0), syn, 1, 0, ToHub)
			})
		})
	}
}

func TestStopWaitsOnlyForYoungConnections(t *testing.T) {
	const rtt = 100 * time.Millisecond
	for name, test := range map[string]struct {
		prepare func(*testSite)
		want    time.Duration
	}{
		"young":     {func(*testSite) {}, SettleTime(rtt)},
		"settled":   {func(*testSite) { time.Sleep(SettleTime(rtt)) }, 0},
		"reset":     {func(s *testSite) { s.send(device, rst, 101, 0, ToHub) }, 0},
		"closed":    {func(s *testSite) { s.send(device, fin|ack, 101, 501, ToHub) }, roundTime + rtt},
		"slow link": {func(s *testSite) { s.setRTT(time.Minute) }, MaxQuiesceWait},
		"attempt": {func(s *testSite) {
			time.Sleep(time.Minute)
			s.send(neighbour(0), syn, 1, 0, ToHub)
		}, SettleTime(rtt)},
		"attempt in an outage": {func(s *testSite) {
			time.Sleep(time.Minute)
			s.send(neighbour(0), syn, 1, 0, ToHub)
			s.setDown(true)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.setRTT(rtt)
				s.open()
				test.prepare(s)
				began := time.Now()
				s.Quiesce()
				if took := time.Since(began); took != test.want {
					t.Errorf("the wait has taken %v, want %v", took, test.want)
				}
				s.want(stepInterval, "")
				s.send(neighbour(1), syn, 1, 0, Taken)
			})
		})
	}
}

func TestStoppingSiteMovesNoDirectConnection(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptBeside(tracked(device, ""))
		s.Quiesce()
		s.want(time.Minute, "")
	})
}

func TestProgramsConnectDirectlyDuringTheWait(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Exemptions = testHost{s}
		s.open()
		s.Configure(newSurvey())
		s.want(time.Minute, "spare:[0.0.0.0:0] "+resetsDevice+" rules:0")
	})
	runSite(t, nil, func(s *testSite) {
		s.cfg.Exemptions = testHost{s}
		s.open()
		s.Quiesce()
		s.want(0, "spare:[0.0.0.0:0]")
		s.Close()
		s.want(2*stepInterval, "spare:[]")
	})
}

// A subnet that the site can no longer steer has no path in the tunnel.
func TestFaultDoesNotWait(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		survey := newSurvey(broker)
		survey.Blocked = func(netip.Prefix, netip.AddrPort) error { return errStuck }
		s.Configure(survey)
		s.want(0, resetsDevice)
	})
}

func TestChangeLastsUntilTheRulesHaveFollowed(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		changesFor := func(what string, want time.Duration) {
			t.Helper()
			began := time.Now()
			for s.IsChanging() && time.Since(began) < time.Minute {
				time.Sleep(stepInterval)
			}
			if took := time.Since(began); took < want || took > want+2*stepInterval {
				t.Errorf("%s has taken %v, want %v", what, took, want)
			}
		}

		s.setDown(true)
		s.adoptBeside(tracked(device, ""))
		changesFor("an adoption without a tunnel", time.Minute)
		s.setDown(false)
		changesFor("the adoption", handshakeTime)

		s.send(neighbour(0), syn, 1, 0, ToHub)
		s.Configure(newSurvey())
		changesFor("the give-back", handshakeTime+roundTime)

		s.track()
		s.failSteering(errStuck)
		s.Configure(newSurvey(broker))
		time.Sleep(2 * stepInterval)
		changesFor("an adoption that has failed", 0)
	})
}

func TestHeldAttemptsAreNoDrops(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.setRTT(sec)
		k := s.watchPackets(true, nil)
		s.connect(neighbour(0))
		s.send(neighbour(0), rst, 101, 0, ToHub)
		s.connect(device)

		s.Configure(withCertificate())
		for range 7 {
			s.send(neighbour(0), syn, 200, 0, Taken)
			k.forward(neighbour(0), 1, sec)
		}
		s.wantProblem("")
	})
}
