//go:build linux

package simulate

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine"
	"sheaf/netstack"
)

// A plantedFault delivers a TCP segment in place of a gateway.
type plantedFault func(s *site, packet []byte, segment header.TCP)

// plantAt returns a plan's bug that applies a fault to the segments which one gateway hands out.
func plantAt(gateway int, fault plantedFault) func(*site, []byte) {
	return func(s *site, packet []byte) {
		if _, _, segment := dissect(packet); s.number == gateway && segment != nil {
			fault(s, packet, segment)
		} else {
			s.fromGateway(packet)
		}
	}
}

// resetsInsteadOf replaces the matching segments by a reset.
func resetsInsteadOf(matches func(header.TCP) bool) plantedFault {
	return func(s *site, packet []byte, segment header.TCP) {
		if from, to, _ := dissect(packet); matches(segment) {
			packet = netstack.AppendReset(nil, from, to, segment.SequenceNumber())
		}
		s.fromGateway(packet)
	}
}

// discards drops the matching segments.
func discards(matches func(now time.Duration, segment header.TCP) bool) plantedFault {
	return func(s *site, packet []byte, segment header.TCP) {
		if !matches(s.w.now(), segment) {
			s.fromGateway(packet)
		}
	}
}

// swapsBytes changes the topic of each message in a way that TCP's checksum does not detect.
func swapsBytes(s *site, packet []byte, _ header.TCP) {
	s.fromGateway(bytes.Replace(packet, []byte("plant"), []byte("alpnt"), 1))
}

func carriesMessage(segment header.TCP) bool {
	return bytes.Contains(segment.Payload(), []byte("plant"))
}
func isFIN(segment header.TCP) bool { return segment.Flags().Contains(header.TCPFlagFin) }

func wantFinding(t *testing.T, found map[promise]string, want promise) {
	t.Helper()
	if want == "" && len(found) > 0 || want != "" && found[want] == "" {
		t.Errorf("planted %q, found %q", want, found)
	}
}

// The checks of a fleet detect a planted violation of safety or recovery.
func TestPlantedFaultsOfAFleet(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	c := &scenario{
		Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Sites: 1,
		Servers: []serverSpec{{Addr: netip.MustParseAddr("10.1.0.10")}},
		Clients: []clientSpec{{
			Dialect: dialect{mqttDialect{}}, Servers: []int{0}, DialTimeout: 5 * sec, WelcomeTimeout: 5 * sec,
			Sessions: 1, Begin: firstSession, Length: 5 * sec, Ending: justCloses, Flushes: true,
			Ends: [2]habits{clientRole: {Count: 1, Size: minMessage}},
		}},
	}
	for want, fault := range map[promise]plantedFault{
		"":           discards(func(time.Duration, header.TCP) bool { return false }),
		wrongMessage: swapsBytes,
		lost:         resetsInsteadOf(carriesMessage),
		broken:       resetsInsteadOf(carriesMessage),
		wrongEnding:  resetsInsteadOf(isFIN),
		unnoticed:    discards(func(now time.Duration, _ header.TCP) bool { return now > firstSession+3*sec }),
		unserved:     discards(func(now time.Duration, _ header.TCP) bool { return now > firstSession+5*sec+100*ms }),
	} {
		run := newTrial(t, c)
		p := run.splitPlan()
		p.bug = plantAt(1, fault)
		wantFinding(t, s.findingsOf(t, run, p), want)
	}
}

// The checks of adoption detect a planted violation of safety or recovery.
func TestPlantedFaultsOfAdoption(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	c := &adoptionCase{Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Split: true, Devices: []deviceSpec{steadySubscriber}}
	for want, fault := range map[promise]plantedFault{
		wrongMessage: swapsBytes,
		lost:         resetsInsteadOf(carriesMessage),
		broken:       resetsInsteadOf(carriesMessage),
		unserved:     discards(func(_ time.Duration, segment header.TCP) bool { return carriesMessage(segment) }),
	} {
		run := newAdoptionTrial(t, c)
		p := run.adoptedPlan()
		until := minute + onlyIf(want == unserved, recoveryDeadline)
		p.bug = plantAt(0, func(s *site, packet []byte, segment header.TCP) {
			if s.w.now() < until {
				fault(s, packet, segment)
			} else {
				s.fromGateway(packet)
			}
		})
		wantFinding(t, s.findingsOf(t, run, p), want)
	}
}

// The check of the ways detects a hub that does not sign or does not decrypt, and a reset of a device that saves.
func TestPlantedFaultsOfTheWays(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	c := &adoptionCase{
		Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Split: true, Watch: minute,
		Broker: brokerSpec{TLS: tlsEndsAtSite}, Devices: []deviceSpec{steadySubscriber},
	}
	for _, use := range []tlsUse{tlsEndsAtHub, tlsPassedThrough} {
		run := newAdoptionTrial(t, c)
		p := run.adoptedPlan()
		p.configure = func(s *site, cfg *engine.Config) {
			run.configure(s, cfg)
			if s.isHub {
				cfg.Adoptions = run.certificate.adoptions(c.Broker.address(), use)
			}
		}
		wantFinding(t, s.findingsOf(t, run, p), staysExpensive)
	}
	run := newAdoptionTrial(t, c)
	p := run.adoptedPlan()
	p.bug = plantAt(0, resetsInsteadOf(func(segment header.TCP) bool {
		return len(segment.Payload()) > 0 && run.w.now() > returnDeadline+minute
	}))
	wantFinding(t, s.findingsOf(t, run, p), disturbed)
}

// The reset of a direct connection is a return to the tunnel only after the pause, and while the hub is there.
func TestPlantedResetsOnTheDirectPath(t *testing.T) {
	s := newSimulator(t)
	for kind, from := range map[incidentKind]time.Duration{brokerRefusesHub: 2 * minute, tunnelBlocked: 5 * minute} {
		run := newAdoptionTrial(t, &adoptionCase{
			Link: newLink(100*ms, 1e6), Carriers: []string{"quic"}, Split: true, Devices: []deviceSpec{steadySubscriber},
			Faults: []incident{{Kind: kind, At: firstSession - sec, Length: from + minute}},
		})
		p := run.adoptedPlan()
		p.bug = plantAt(0, resetsInsteadOf(func(segment header.TCP) bool {
			now := run.w.now()
			return carriesMessage(segment) && from < now && now < from+steadySubscriber.Every*3/2
		}))
		found := s.findingsOf(t, run, p)
		wantFinding(t, found, broken)
	}
}
