package keepalive

import (
	"testing"
	"time"
)

func TestHeartbeatDemand(t *testing.T) {
	var demand HeartbeatDemand
	var pingStates [2]PingState
	ofClient, ofBroker := Heartbeat(Client, time.Minute), Heartbeat(Broker, time.Minute)
	for i, step := range []struct {
		host              Host
		to                PingState
		local             int
		steady, following time.Duration
	}{
		{Client, PingState{PingsRarely: true}, 0, 0, 0},
		{Broker, PingState{Local: true}, 1, ofBroker, ofBroker},
		{Client, PingState{Local: true, PingsRarely: true}, 2, ofClient, ofBroker},
		{Client, PingState{Local: true}, 2, ofClient, ofClient},
		{Broker, PingState{}, 1, ofClient, ofClient},
		{Client, PingState{Local: true, PingsRarely: true}, 1, ofClient, 0},
		{Client, PingState{}, 0, 0, 0},
	} {
		demand.Update(step.host, &pingStates[step.host], step.to)
		steady, following := demand.Interval(time.Minute, false), demand.Interval(time.Minute, true)
		if demand.Local() != step.local || steady != step.steady || following != step.following {
			t.Errorf("step %d: %d connections, and intervals of %v and %v", i, demand.Local(), steady, following)
		}
	}
}
