package split

import (
	"io"
	"strings"
	"testing"
	"time"

	"sheaf/tunnel"
)

// packetEachSecond returns the counters of a tunnel that receives a packet each second, for the given time from now on.
func (l *link) packetEachSecond(length time.Duration, isData bool) func() tunnel.Volume {
	began := l.now()
	return func() (v tunnel.Volume) {
		v.Packets = uint64(min(l.now()-began, length) / sec)
		v.Bytes = 1000 * v.Packets
		if !isData {
			v.Kinds[tunnel.Acknowledgements] = v.Bytes
		}
		return v
	}
}

// holdSitesFrames keeps the site's frames from arriving for the given time.
func (l *link) holdSitesFrames(client, server *host, length time.Duration) {
	l.slowDown(length)
	client.send("first")
	l.site.mu.Lock()
	l.site.link.Session.Flush(l.now())
	l.site.update(l.now())
	l.site.mu.Unlock()
	time.Sleep(2 * delay)
	server.want("first", nil)
	l.slowDown(0)
}

func TestDrainWaitsWhileAFrameCrosses(t *testing.T) {
	const crossing = 4 * drainStallTimeout
	backlog := strings.Repeat("x", slowestLink*int(crossing/sec))
	for name, isHub := range map[string]bool{"the receiver sees data": true, "the sender sees acknowledgements": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, l *link) {
				client, server := l.connect(unknownProtocol)
				l.holdSitesFrames(client, server, crossing)
				client.send(backlog)

				stopping := l.site
				if isHub {
					stopping = l.hub
				}
				stopping.cfg.Received = l.packetEachSecond(crossing, isHub)
				stopping.Drain()
				server.want(backlog, io.EOF)
			})
		})
	}
}

func TestDrainWaitsOnlyWhileTheTunnelMakesProgress(t *testing.T) {
	const withoutProgress = drainStallTimeout + (minDrain+drainTrips*2*delay)/3
	for name, c := range map[string]struct {
		length time.Duration
		isData bool
		want   time.Duration
	}{
		"a dead peer":                     {0, true, withoutProgress},
		"a peer that only acknowledges":   {time.Hour, false, withoutProgress},
		"a peer that dies during a frame": {sec, true, withoutProgress + sec - sampleInterval},
		"a frame that does not end":       {time.Hour, true, MaxDrain},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, l *link) {
				client, server := l.connect(unknownProtocol)
				l.holdSitesFrames(client, server, 2*MaxDrain)
				l.hub.cfg.Received = l.packetEachSecond(c.length, c.isData)
				began := l.now()
				l.hub.Drain()
				if took := l.now() - began; took != c.want {
					t.Errorf("the drain took %v, want %v", took, c.want)
				}
			})
		})
	}
}

// A hub drains all its sites at once, and reading a tunnel's counters can take a system call.
func TestQuickDrainReadsNoCounters(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.connect(unknownProtocol)
		l.hub.cfg.Received = func() tunnel.Volume {
			t.Error("the drain has read the counters of a peer that answers at once")
			return tunnel.Volume{}
		}
		l.hub.Drain()
	})
}

func TestAcknowledgementsCountUntilTheSlowestLinkWouldBeDone(t *testing.T) {
	for sampledAt, want := range map[time.Duration]bool{3*sec - 1: true, 3 * sec: false} {
		w := newRoundWatch(sec, 2*slowestLink)
		var v tunnel.Volume
		w.sample(sampledAt, v)
		v.Bytes += 50
		v.Kinds[tunnel.Acknowledgements] += 50
		if _, hasMoved := w.sample(sampledAt+sampleInterval, v); hasMoved != want {
			t.Errorf("an acknowledgement after %v counts as progress: %v, want %v", sampledAt, hasMoved, want)
		}
	}
}
