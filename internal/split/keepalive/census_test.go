package keepalive

import (
	"testing"
	"time"
)

func TestCensus(t *testing.T) {
	var census Census
	var standings [2]Standing
	ofClient, ofBroker := Heartbeat(Client, time.Minute), Heartbeat(Broker, time.Minute)
	for i, step := range []struct {
		host              Host
		to                Standing
		local             int
		steady, following time.Duration
	}{
		{Client, Standing{PingsRarely: true}, 0, 0, 0},
		{Broker, Standing{Local: true}, 1, ofBroker, ofBroker},
		{Client, Standing{Local: true, PingsRarely: true}, 2, ofClient, ofBroker},
		{Client, Standing{Local: true}, 2, ofClient, ofClient},
		{Broker, Standing{}, 1, ofClient, ofClient},
		{Client, Standing{Local: true, PingsRarely: true}, 1, ofClient, 0},
		{Client, Standing{}, 0, 0, 0},
	} {
		census.Update(step.host, &standings[step.host], step.to)
		steady, following := census.Interval(time.Minute, false), census.Interval(time.Minute, true)
		if census.Local() != step.local || steady != step.steady || following != step.following {
			t.Errorf("step %d: %d connections, and intervals of %v and %v", i, census.Local(), steady, following)
		}
	}
}
