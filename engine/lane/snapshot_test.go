package lane

import (
	"testing"
	"time"
)

// While a frame is being processed, Snapshot returns the last counters and Probe blocks.
func TestLaneStuckInAFrame(t *testing.T) {
	b := newBench(t, wirePair(0, 1<<16))
	defer b.stop()
	l := b.ends[1]
	for b.send(0, "packet"); l.Snapshot(nil).Received.Packets == 0; {
		time.Sleep(time.Millisecond)
	}
	expired, probed := make(chan struct{}), make(chan struct{})
	close(expired)
	l.currentEpoch().mu.Lock()
	if s := l.Snapshot(expired); s.Received.Packets != 1 || l.LastHeard() == 0 {
		t.Errorf("received %+v at %v", s.Received, l.LastHeard())
	}
	go func() { l.Probe(); close(probed) }()
	select {
	case <-probed:
		t.Error("Probe returned")
	case <-time.After(20 * time.Millisecond): // A slow machine can only miss a fault.
	}
	l.currentEpoch().mu.Unlock()
	<-probed
}
