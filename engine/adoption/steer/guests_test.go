package steer

import (
	"errors"
	"net/netip"
	"testing"

	"sheaf/engine/host/hostconns"
)

var guest = endpoint("10.1.7.11:4000")

// adoptWithGuests adopts the broker at a site from which the hub accepts the given subnets.
func (s *testSite) adoptWithGuests(survey Survey, subnets ...netip.Prefix) {
	s.cfg.Guests = Guests{prefix("10.1.7.0/24")}
	survey.Subnets = subnets
	s.Configure(survey)
}

func TestUnacceptedGuestDoesNotEndAdoption(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptWithGuests(newSurvey(broker), prefix("10.1.0.0/24"))
		s.want(5*sec, "rules:1 rules:1")
		s.send(guest, syn, 100, 0, Unrelated)
		s.want(5*sec, "")
		s.send(device, syn, 100, 0, ToHub)
	})
}

// A guest needs no rule, and its stuck handshakes give no subnet back.
func TestGuestIsSteered(t *testing.T) {
	for _, subnets := range [][]netip.Prefix{{prefix("10.1.0.0/24"), prefix("10.1.7.0/24")}, {prefix("10.1.0.0/16")}} {
		runSite(t, nil, func(s *testSite) {
			s.adoptWithGuests(newSurvey(broker), subnets...)
			s.want(5*sec, "rules:1 rules:1")
			for range 2 * stuckRepeats {
				s.send(guest, syn, 100, 0, ToHub)
				s.IsForHost(broker, guest, syn|ack)
			}
			s.want(5*sec, "")
			s.send(device, syn, 100, 0, ToHub)
			if s.IsOrphanedGuest(broker, guest) || !s.IsOrphanedGuest(broker, endpoint("10.1.7.11:1")) {
				t.Error("a known connection is orphaned, or an unknown one is not")
			}
			if problem := s.Problem(); problem != "" {
				t.Errorf("the problem is %q, want none", problem)
			}
		})
	}
}

func TestGuestIsSteeredWhereTheHostIsNot(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		survey := newSurvey(broker)
		survey.Unsupported = func(netip.Addr) error { return errors.ErrUnsupported }
		s.cfg.Rules = nil
		s.adoptWithGuests(survey, prefix("10.1.0.0/16"))
		s.want(5*sec, "")
		s.send(device, syn, 100, 0, Unrelated)
		s.want(5*sec, "")
		s.send(guest, syn, 100, 0, ToHub)
	})
}

// Before the server enters, and while the host has it back, a confined guest is still served and still gets its resets.
func TestConfinedGuestDoesNotWaitForTheHost(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Paths = s.paths()
		s.cfg.Paths.IsConfined = func(netip.Addr) bool { return true }
		s.link.Down = true
		s.conns = []hostconns.Conn{tracked(device, "198.51.100.2:9")}
		s.adoptWithGuests(newSurvey(broker), prefix("10.1.0.0/16"))
		if s.Carries(broker) || !s.Has(broker) {
			t.Error("the server has entered, or the hub may not report its lost connections")
		}
		s.send(guest, ack, 7, 900, Taken)
		s.want(sec, "R900>10.1.7.11")
		s.send(guest, syn, 100, 0, ToStack)
		s.send(guest, ack, 101, 501, ToStack)
		s.Configure(newSurvey())
		s.want(sec, "R101>192.0.2.2 R501>10.1.7.11")
		s.send(guest, syn, 200, 0, Unrelated)
	})
}
