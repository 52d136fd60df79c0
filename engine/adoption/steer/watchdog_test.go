package steer

import (
	"testing"
	"time"
)

// stuckTime is the longest time for which a gateway that is stuck keeps its rules.
const stuckTime = (stuckTicks+1)*probeInterval + roundTime

// probe blocks while the gateway is stuck.
func (s *testSite) probe() {
	s.mu.Lock()
	stall := s.stall
	s.mu.Unlock()
	if stall != nil {
		<-stall
	}
}

// stick makes the gateway stuck until release is called.
func (s *testSite) stick() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stall := make(chan struct{})
	s.stall = stall
	return func() { close(stall) }
}

func TestStuckGatewayGivesTheDevicesTheirDirectPath(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		release := s.stick()
		s.want(stuckTime, "R501>10.1.0.10 rules:0")
		s.want(time.Hour, "")
		s.connectDirectly(1)
		release()
		s.want(sec, "R101>192.0.2.2 R501>10.1.0.10 rules:0")
		s.want(handshakeTime+3*roundTime, "rules:2 SA>10.1.0.10 SA>10.1.0.10 SA>10.1.0.10 rules:2")
		s.wantProblem("")
	})
}

func TestStuckGatewayInstallsNoRule(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.Configure(newSurvey(broker))
		s.want(sec, "rules:2 rules:2")
		release := s.stick()
		s.want(stuckTime+sec, "rules:0 rules:0")
		s.Configure(newSurvey(broker, endpoint("192.0.2.3:1883")))
		s.Reconnect()
		s.want(time.Hour, "")
		s.wantProblem("stuck")
		release()
		s.want(sec, "rules:2 rules:2 rules:2 rules:2")
	})
}

func TestShortStallResetsNothing(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		for range 10 {
			release := s.stick()
			time.Sleep(stuckTicks*probeInterval - time.Millisecond)
			release()
			s.want(sec/3, "")
		}
	})
}

func TestStuckGatewayDoesNotBlameTheFirewall(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		release := s.stick()
		k.forward(device, 6, sec)
		release()
		time.Sleep(keepaliveTimeout / 2)
		s.send(device, syn, 100, 0, ToHub)
		s.want(time.Minute, "rules:2 rules:2")
	})
}
