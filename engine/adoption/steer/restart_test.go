package steer

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/carryover"
)

var uplink = netip.MustParseAddr("198.51.100.2")

func (h testHost) SaveDirect(netip.AddrPort) carryover.DirectRules {
	return carryover.DirectRules{Spared: uplink}
}

func (h testHost) RestoreDirect(_ netip.AddrPort, saved *carryover.DirectRules) error {
	h.site.note("direct:%v", saved.Spared)
	return nil
}

func (h testHost) DropKeptSteering() error {
	h.site.note("drop")
	return nil
}

const takeover = "rules:2 direct:198.51.100.2 drop"

// restart replaces the site by one with a new clock and the given survey, while the tunnel is down. The new site does
// not run until start is called.
func (s *testSite) restart(survey Survey) (saved *carryover.Site, start func()) {
	s.t.Helper()
	s.cfg.Kept = testHost{s}
	s.ExpectRestart()
	s.Quiesce()
	s.Close()
	s.mu.Lock()
	s.link.Down = true
	s.link.Shutdown = true
	s.mu.Unlock()
	s.Wake()
	time.Sleep(sec)
	saved = s.Save()
	s.stop()
	s.want(sec, "")

	s.link.Shutdown = false
	cfg, began := s.cfg, time.Now()
	cfg.Clock = func() time.Duration { return time.Since(began) + 1 }
	s.Site = New(cfg)
	s.Configure(survey)
	s.Restore(saved, sec)

	return saved, func() {
		ctx, cancel := context.WithCancel(s.t.Context())
		ended := make(chan struct{})
		s.stop = func() {
			cancel()
			<-ended
		}
		s.t.Cleanup(s.stop)
		go func() {
			defer close(ended)
			s.Run(ctx)
		}()
	}
}

func TestRestartDisturbsNoConnection(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Exemptions = testHost{s}
		s.open()
		s.conns = []hostconns.Conn{tracked(device, ""), tracked(netip.AddrPortFrom(uplink, 15000), "")}
		saved, start := s.restart(newSurvey(broker))
		s.want(0, takeover)

		s.send(device, ack, 101, 501, ToHub)
		if !s.IsForHost(broker, device, ack) || !s.Carries(broker) || s.IsChanging() {
			t.Error("the server is not in the tunnel before the first step")
		}
		if clock := s.now(); clock != saved.Clock+sec {
			t.Errorf("the clock reads %v, want a second more than %v", clock, saved.Clock)
		}

		start()
		s.want(sec, "")
		s.setDown(false)
		s.want(time.Hour, "")
		s.stop()
		s.want(0, resetsDevice+" rules:0")
	})
}

func TestRestoredSiteSavesTheSameState(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Exemptions = testHost{s}
		s.enablePaths()
		s.send(device, syn, 100, 0, ToStack)
		s.send(device, fin|ack, 101, 501, ToStack)

		s.Site.mu.Lock()
		v := s.server(broker)
		v.answer(device)
		v.exempt = exemptions{deferred: []netip.AddrPort{neighbour(0)}, movableAt: time.Hour}
		v.suspended = map[netip.Prefix]suspension{netip.MustParsePrefix("10.7.0.0/24"): {time.Hour, sec, errors.New("why")}}
		v.selector.nextHoldDown = time.Minute
		s.Site.mu.Unlock()

		saved, _ := s.restart(newSurvey(broker))
		s.want(0, "spare:[10.1.0.100:1] "+takeover)
		if again := s.Save(); !reflect.DeepEqual(again.Servers, saved.Servers) {
			t.Errorf("the servers are saved again as\n%+v, want\n%+v", again.Servers, saved.Servers)
		}
	})
}

func TestNewConfigurationAppliesAfterARestart(t *testing.T) {
	withoutLAN := newSurvey(broker)
	withoutLAN.Blocked = func(subnet netip.Prefix, _ netip.AddrPort) error {
		if subnet.Contains(device.Addr()) {
			return errors.New("out of reach")
		}
		return nil
	}
	for name, test := range map[string]struct {
		survey Survey
		want   string
	}{
		"the same":    {newSurvey(broker), ""},
		"give-back":   {newSurvey(), resetsDevice + " rules:0"},
		"reach":       {withoutLAN, resetsDevice + " rules:1 rules:1"},
		"certificate": {withCertificate(), resetsDevice + " rules:2 rules:2"},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.enablePaths()
				s.send(device, syn, 100, 0, ToStack)
				s.send(device, ack, 101, 501, ToStack)
				_, start := s.restart(test.survey)
				s.want(0, takeover)

				relay := s.Resume(s.t.Context(), broker, pathrace.Resumed{
					Saved: new(carryover.Race), Client: device, Stream: new(greeter), Leg: new(greeter),
				})
				if isKept := relay != nil; isKept != (test.want == "") {
					t.Errorf("the connection is kept: %v", isKept)
				}
				start()
				s.want(3*sec, test.want)
			})
		})
	}
}

// A start would move the direct connections as soon as the tunnel is up.
func TestRestartKeepsAHoldDown(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		s.setDown(true)
		s.skip(time.Minute)
		s.connectDirectly(1)
		_, start := s.restart(newSurvey(broker))
		start()
		s.setDown(false)
		s.want(minHoldDown-sec, "drop")
		if log := s.skip(time.Minute); !strings.HasPrefix(log, "rules:2 SA>") {
			t.Errorf("after the hold-down, the site has done %q, want rules and prompts", log)
		}
	})
}

func TestRestartOnANewInterfaceMovesTheDevicesThatHaveGoneDirect(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		s.cfg.Orphaned = []netip.AddrPort{broker}
		s.conns = []hostconns.Conn{
			tracked(device, ""), tracked(neighbour(0), "198.51.100.2:9"), tracked(netip.AddrPortFrom(uplink, 15000), ""),
		}
		_, start := s.restart(newSurvey(broker))
		start()
		s.want(3*sec, takeover+strings.Repeat(" SA>10.1.0.100", promptRounds)+" rules:2")
	})
}

func TestSelectorWaitsForARestartingHub(t *testing.T) {
	const wait = 25 * sec
	for _, isConnecting := range []bool{false, true} {
		runSite(t, nil, func(s *testSite) {
			s.open()
			time.Sleep(time.Minute)
			s.mu.Lock()
			s.link.BackBy = s.now() + wait
			s.mu.Unlock()
			s.setDown(true)
			if isConnecting {
				s.send(device, syn, 100, 0, ToHub)
			}
			s.want(wait-1, "")
			s.want(sec, resetsDevice+" rules:0")
		})
	}
}
