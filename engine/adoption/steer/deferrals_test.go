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

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/hostconns"
	"sheaf/internal/testbed/logtest"
	"sheaf/parsers/ip"
)

const (
	// exempts is what a site does for a device whose segment has been steered, and resets what it does to any other.
	exempts = "spare:[10.1.0.10:4000] untrack:10.1.0.10:4000"
	resets  = "R900>10.1.0.10"
	// soon is a time after the rules at which any unknown segment may be from a new connection.
	soon = queueTime / 2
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

func TestListedLateConnectionFinishesItsHandshakes(t *testing.T) {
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
func TestLateConnectionThatWasDeflectedInVainFinishesItsHandshakes(t *testing.T) {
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
func TestLateConnectionWithoutAnEntryStaysDirect(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.untrackErr = syscall.ENOENT
		s.startRacing(nil)
		s.skip(soon)
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, exempts)
	})
}

func TestIneffectiveExemptionEndsWithTheGrace(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.skip(soon)
		s.sendSteered(device)
		s.want(graceTime-soon, exempts)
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

func TestLateConnectionAtTheEndOfALull(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		old := tracked(neighbour(1), "198.51.100.2:8")
		s.startRacing([]hostconns.Conn{old}, old, tracked(device, "198.51.100.2:9"))
		s.setDown(false)
		s.want(handshakeTime+2*stepInterval, fmt.Sprint("rules:2 spare:[10.1.0.10:4000] SA>", old.Client.Addr()))
		s.send(old.Client, ack, 7, 900, Taken)
		s.want(2*stepInterval, fmt.Sprint("direct:R7:8 R900>", old.Client.Addr()))
	})
}

func TestLateConnectionThatWaitsForItsServerIsPrompted(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.setDown(false)
		s.skip(soon)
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
		s.skip(soon)
		s.track(tracked(endpoint("172.17.0.2:5000"), masqueraded.String()))
		s.send(masqueraded, ack, 7, 900, Taken)
		s.want(2*stepInterval, "spare:[172.17.0.2:5000] untrack:172.17.0.2:5000")
	})
}

func TestGraceEnds(t *testing.T) {
	for after, want := range map[time.Duration]string{graceTime - 1: exempts, graceTime: resets} {
		runSite(t, nil, func(s *testSite) {
			s.startRacing([]hostconns.Conn{attempt(device, "198.51.100.2:9", 0)})
			s.skip(after)
			s.sendSteered(device)
			s.want(2*stepInterval, want)
		})
	}
}

func TestLateConnectionThatCannotStayIsReset(t *testing.T) {
	for name, obstruct := range map[string]func(*testSite){
		"without ctnetlink": func(s *testSite) { s.lacksCtnetlink = true },
		"rule refused":      func(s *testSite) { s.failSteering(errStuck) },
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.startRacing(nil)
				s.skip(soon)
				obstruct(s)
				s.sendSteered(device)
				s.want(2*stepInterval, "spare:[10.1.0.10:4000] spare:[]")
				s.sendSteered(device)
				s.want(2*stepInterval, resets)
			})
		})
	}
}

func TestDeferralsAreBounded(t *testing.T) {
	var conns []hostconns.Conn
	for port := range uint16(maxExemptions + 1) {
		conns = append(conns, tracked(netip.AddrPortFrom(device.Addr(), 1+port), ""))
	}
	wantOneLeftOut := func(s *testSite, treatment string) {
		log := s.skip(2 * stepInterval)
		exempt := strings.Count(log, "spare:")
		others := strings.Count(log, treatment)
		if exempt != maxExemptions || others != 1 {
			t.Errorf("%d clients are exempt, and %d get %q, want %d and 1", exempt, others, treatment, maxExemptions)
		}
	}

	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, conns...)
		wantOneLeftOut(s, "SA>10.1.0.10")
	})
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.skip(soon)
		s.track(conns...)
		for _, c := range conns {
			s.send(c.Client, ack, 7, 900, Taken)
		}
		wantOneLeftOut(s, resets)
	})
}

// adoptBeside adopts the broker at a running site with the given direct connections.
func (s *testSite) adoptBeside(conns ...hostconns.Conn) {
	s.Site.mu.Lock()
	s.cfg.Exemptions = testHost{s}
	s.Site.mu.Unlock()
	s.track(conns...)
	s.Configure(newSurvey(broker))
}

// connectUntilTheLimit opens a direct connection every second, from the first port on, until the server enters.
func (s *testSite) connectUntilTheLimit() {
	for port := uint16(1); !s.Carries(broker); port++ {
		s.connectDirectly(port)
		time.Sleep(sec)
	}
}

func TestYoungConnectionsAreExemptBeforeTheRules(t *testing.T) {
	const prompt = " SA>10.1.0.10"
	runSite(t, nil, func(s *testSite) {
		s.adoptBeside(tracked(device, ""))
		time.Sleep(stepInterval)
		s.connectUntilTheLimit()
		first, _, _ := strings.Cut(s.skip(0), " rules:2")
		if !strings.HasSuffix(first, "spare:[10.1.0.10:15]") {
			t.Errorf("before the rules, the site has done %q, want an exemption for the youngest connection", first)
		}

		s.skip(promptRounds * roundTime)
		s.want(graceTime+handshakeTime, "spare:[] rules:2"+strings.Repeat(prompt, promptRounds)+" rules:2")
	})
}

func TestYoungestConnectionsGetTheRules(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.setRTT(time.Minute) // Only the connections of the first listing settle.
		s.adoptBeside(tracked(device, ""))
		time.Sleep(sec)
		for port := range uint16(maxExemptions) {
			s.connectDirectly(1 + port)
		}
		s.Site.mu.Lock()
		s.server(broker).lull.listAt = 0
		s.step()
		s.Site.mu.Unlock()

		s.connectDirectly(1000)
		first, _, _ := strings.Cut(s.skip(maxLullWait+stepInterval), " rules:2")
		if !strings.HasPrefix(first, "spare:[10.1.0.10:1000]") || strings.Count(first, "spare:") != maxExemptions {
			t.Errorf("before the rules, the site has done %q, want %d exemptions, from the youngest on", first, maxExemptions)
		}
	})
}

func TestConnectionsSettleOnASlowLink(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.setRTT(maxLullWait)
		s.adoptBeside(tracked(device, ""))
		s.want(maxLullWait, "rules:2 SA>10.1.0.10")
	})
}

func TestMovingAProgramSparesTheGatewaysOwnConnections(t *testing.T) {
	leg, dialling := endpoint("198.51.100.2:6000"), endpoint("198.51.100.2:6001")
	runSite(t, nil, func(s *testSite) {
		s.startRacing([]hostconns.Conn{attempt(program, "", 0)})
		s.skip(time.Minute)
		s.track(tracked(program, ""), tracked(leg, ""), attempt(dialling, "", 0))
		s.setDown(false)
		s.want(handshakeTime+2*stepInterval,
			"spare:[] rules:2 spare:[198.51.100.2:6001 198.51.100.2:6000] rules:2+own SA>198.51.100.2")
		s.want(time.Minute, "SA>198.51.100.2 SA>198.51.100.2 rules:2 spare:[]")
	})
}

func TestUnansweredProgramStaysDeferred(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing([]hostconns.Conn{attempt(program, "", 0)})
		s.setDown(false)
		s.skip(sec)
		if log := s.skip(time.Minute); strings.Contains(log, "spare") || strings.Contains(log, "SA>") {
			t.Errorf("while the program waits for its answer, the site has done %q, want no exemption to end", log)
		}
		s.track(tracked(program, ""))
		if log := s.skip(time.Minute); !strings.Contains(log, "rules:2+own SA>198.51.100.2") {
			t.Errorf("after the answer, the site has done %q, want a prompt", log)
		}
	})
}

func TestNewSettingsEndNoExemption(t *testing.T) {
	for name, change := range map[string]func(*Survey){
		"certificate":   func(s *Survey) { s.Servers[0].TLS = true },
		"fewer subnets": func(s *Survey) { s.Subnets = slices.DeleteFunc(s.Subnets, netip.Prefix.IsSingleIP) },
		"more subnets":  func(s *Survey) { s.Subnets = append(s.Subnets, prefix("10.1.1.0/24")) },
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.startRacing(nil, tracked(device, "198.51.100.2:9"))
				s.setDown(false)
				s.skip(soon)
				survey := newSurvey(broker)
				change(&survey)
				s.Configure(survey)
				log := s.skip(graceTime - sec)
				if !strings.Contains(log, "rules") || strings.Contains(log, "spare") || strings.Contains(log, "SA>") {
					t.Errorf("the site has done %q, want new rules, and nothing to the deferred connection", log)
				}
				if log := s.skip(time.Minute); !strings.HasPrefix(log, "spare:[]") || !strings.Contains(log, "SA>10.1.0.10") {
					t.Errorf("later, the site has done %q, want the connection moved", log)
				}
			})
		})
	}
}

func TestNewSettingsEndNoGrace(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil)
		s.Configure(withCertificate())
		s.skip(soon)
		s.sendSteered(device)
		s.want(2*stepInterval, exempts)
	})
}

func TestForgottenConnectionIsMovedAtOnce(t *testing.T) {
	const handshake, applicationData = 22, 23
	for _, test := range []struct {
		after     time.Duration
		firstByte byte
		want      string
	}{
		{queueTime - 1, applicationData, exempts},
		{queueTime, applicationData, resets},
		{graceTime - 1, handshake, exempts},
		{graceTime, handshake, resets},
	} {
		runSite(t, nil, func(s *testSite) {
			s.startRacing(nil)
			s.skip(test.after)
			packet := append(parsed(device, ack, 7, 900).Packet, test.firstByte)
			header.IPv4(packet).SetTotalLength(uint16(len(packet)))
			var h ip.Header
			if err := h.Parse(packet); err != nil {
				t.Fatal(err)
			}
			s.Route(s.now(), &h)
			s.want(2*stepInterval, test.want)
		})
	}
}

func TestGuestIsNotDeferred(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Guests = Guests{prefix("10.1.0.8/29")}
		s.startRacing(nil)
		s.skip(soon)
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, resets)
	})
}

// The client has closed its first connection, and the listing after the rules shows a new one from the same port.
func TestClientThatIsDeferredAgainIsNotPrompted(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, tracked(device, ""))
		s.skip(time.Minute)
		s.track()
		s.connsOnceSteered = []hostconns.Conn{tracked(device, "")}
		survey := newSurvey(broker)
		survey.Subnets = append(survey.Subnets, prefix("10.1.1.0/24"))
		s.Configure(survey)
		s.want(sec, "spare:[] rules:3 spare:[10.1.0.10:4000] rules:3")
	})
}

func TestDeferredClientOfASubnetThatHasLeftKeepsItsPath(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.startRacing(nil, tracked(device, "198.51.100.2:9"))
		survey := newSurvey(broker)
		survey.Subnets = slices.DeleteFunc(survey.Subnets, func(p netip.Prefix) bool { return p.Contains(device.Addr()) })
		s.Configure(survey)
		s.skip(sec)
		s.setDown(false)
		s.want(time.Minute, "spare:[] rules:1 rules:1")
	})
}

func TestExemptPacketsAreNoDrops(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := &testKernel{forwarded: map[netip.Prefix]int64{}}
		s.cfg.Forwards = k
		s.cfg.IsFirewallUnread = func() bool { return true }
		s.startRacing(nil, tracked(device, "198.51.100.2:9"))
		k.forward(device, 60, sec)
		s.wantProblem("")
	})
}

func TestDroppedSegmentsAreLogged(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		var log logtest.Buffer
		s.cfg.Log = log.Logger()
		s.startRacing(nil)
		s.skip(soon)
		s.sendSteered(device)
		s.sendSteered(device)
		s.want(2*stepInterval, exempts)
		if want := "segments=2 connections=1"; !strings.Contains(log.String(), want) {
			t.Errorf("the log is %q, want %q", log.String(), want)
		}
	})
}
