package steer

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/internal/host/hostconns"
)

const (
	// exempts is what a site does for a device whose segment has been steered, and resets what it does to any other.
	exempts = "spare:[10.1.0.10:4000] untrack:10.1.0.10:4000"
	resets  = "R900>10.1.0.10"
)

func (h testHost) Spare(_ netip.AddrPort, clients []netip.AddrPort) error {
	h.site.note("spare:%v", clients)
	if slices.ContainsFunc(clients, func(c netip.AddrPort) bool { return c.Port() == math.MaxUint16 }) {
		return syscall.EINVAL // Linux has no rules for that port.
	}
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	return h.site.steerErr
}

// startRacing starts a site whose tunnel is down. The kernel lists some connections before the rules, and others after.
func (s *testSite) startRacing(before []hostconns.Conn, after ...hostconns.Conn) {
	s.cfg.Paths = s.paths()
	s.cfg.Direct = &testPath{site: s}
	s.cfg.Exemptions = testHost{s}
	s.notesUntrack = true
	s.conns = before
	s.connsOnceSteered = after
	s.setDown(true)
	s.Configure(newSurvey(broker))
}

// sendSteered passes the site a segment of a direct connection, which the kernel then tracks without NAT.
func (s *testSite) sendSteered(client netip.AddrPort) {
	s.track(tracked(client, ""))
	s.send(client, ack, 7, 900, Taken)
}

func TestListedLatecomerFinishesItsHandshakes(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, tracked(device, "198.51.100.2:9"))
		s.setDown(false)
		s.want(graceTime+handshakeTime-1, "rules:2 spare:[10.1.0.10:4000] rules:2")
		s.want(1, "spare:[] rules:2 SA>10.1.0.10")
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, "direct:R7:9 "+resets)
	})
}

// The site deletes the entry of an attempt just after the SYN-ACK has passed, so only the client's segments show it.
func TestLatecomerThatWasDeflectedInVainFinishesItsHandshakes(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing([]hostconns.Conn{attempt(device, "198.51.100.2:9", 0)})
		s.skip(sec)
		s.sendSteered(device)
		s.sendSteered(device)
		s.want(2*stepInterval, exempts)

		s.track(tracked(device, "198.51.100.2:9"))
		s.want(time.Minute, "") // It is not moved into a tunnel that is down.
		s.setDown(false)
		s.want(handshakeTime+2*stepInterval, "spare:[] rules:2 SA>10.1.0.10")
	})
}

// The site can also delete the entry after the segment has been steered, so that the kernel knows nothing of it.
func TestLatecomerWithoutAnEntryStaysDirect(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.untrackErr = syscall.ENOENT
		s.startRacing(nil)
		s.skip(sec)
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, exempts)
	})
}

func TestIneffectiveExemptionEndsWithTheGrace(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.skip(sec)
		s.sendSteered(device)
		s.want(graceTime-sec, exempts)
		s.sendSteered(device)
		s.want(0, resets)
	})
}

func TestRefusedExemptionIsWithdrawn(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, tracked(netip.AddrPortFrom(device.Addr(), math.MaxUint16), ""))
		s.want(stepInterval, "rules:2 spare:[10.1.0.10:65535] spare:[] SA>10.1.0.10")
	})
}

func TestLatecomerAtTheEndOfALull(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		old := tracked(neighbour(1), "198.51.100.2:8")
		s.startRacing([]hostconns.Conn{old}, old, tracked(device, "198.51.100.2:9"))
		s.setDown(false)
		s.want(handshakeTime+2*stepInterval, fmt.Sprint("rules:2 spare:[10.1.0.10:4000] SA>", old.Client.Addr()))
		s.send(old.Client, ack, 7, 900, Taken)
		s.want(2*stepInterval, fmt.Sprint("direct:R7:8 R900>", old.Client.Addr()))
	})
}

func TestLatecomerThatWaitsForItsServerIsPrompted(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.setDown(false)
		s.skip(sec)
		s.sendSteered(device)
		s.want(2*stepInterval, exempts)
		s.track()
		s.want(graceTime, "spare:[] rules:2 SA>10.1.0.10")
		s.sendSteered(device)
		s.want(2*stepInterval, resets)
	})
}

func TestContainerIsExemptByItsOwnAddress(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.skip(sec)
		s.track(tracked(endpoint("172.17.0.2:5000"), masqueraded.String()))
		s.send(masqueraded, ack, 7, 900, Taken)
		s.want(2*stepInterval, "spare:[172.17.0.2:5000] untrack:172.17.0.2:5000")
	})
}

func TestGraceEnds(t *testing.T) {
	for after, want := range map[time.Duration]string{graceTime - 1: exempts, graceTime: resets} {
		runSite(t, nil, func(s *testSite) {
			s.startRacing(nil)
			s.skip(after)
			s.sendSteered(device)
			s.want(2*stepInterval, want)
		})
	}
}

func TestLatecomerThatCannotStayIsReset(t *testing.T) {
	for name, obstruct := range map[string]func(*testSite){
		"without ctnetlink": func(s *testSite) { s.lacksCtnetlink = true },
		"rule refused":      func(s *testSite) { s.failSteering(errStuck) },
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.startRacing(nil)
				s.skip(sec)
				obstruct(s)
				s.sendSteered(device)
				s.want(2*stepInterval, "spare:[10.1.0.10:4000] spare:[]")
				s.sendSteered(device)
				s.want(2*stepInterval, resets)
			})
		})
	}
}

func TestLatecomersAreBounded(t *testing.T) {
	var conns []hostconns.Conn
	for port := range uint16(maxLatecomers + 1) {
		conns = append(conns, tracked(netip.AddrPortFrom(device.Addr(), 1+port), ""))
	}
	wantOneLeftOut := func(s *testSite, treatment string) {
		log := s.skip(2 * stepInterval)
		exempt := strings.Count(log, "spare:")
		others := strings.Count(log, treatment)
		if exempt != maxLatecomers || others != 1 {
			t.Errorf("%d clients are exempt, and %d get %q, want %d and 1", exempt, others, treatment, maxLatecomers)
		}
	}

	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, conns...)
		wantOneLeftOut(s, "SA>10.1.0.10")
	})
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.skip(sec)
		s.track(conns...)
		for _, c := range conns {
			s.send(c.Client, ack, 7, 900, Taken)
		}
		wantOneLeftOut(s, resets)
	})
}
