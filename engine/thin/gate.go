package thin

import "time"

const (
	// fullPacket is the bytes on the link that datagrams may take in a round trip, on
	// average. RFC 8085 section 3.1.3 allows a sender without congestion control one
	// datagram. It is counted in bytes, as QUIC counts its window, of whose least it is half
	// (RFC 9002 section 7.2): counted in packets, 100 idle clients behind a satellite would be
	// busy, and the stream would send twice the packets for them.
	fullPacket = Overhead + MaxPayload
	// burstTrips is for how many round trips that may be sent at once, as in TCP's first
	// one (RFC 5681 section 3.1).
	burstTrips = 3
	// After a loss the stream, whose sender heeds congestion, has everything for minPause;
	// for twice as long as before, up to maxPause, where fewer than goodRun datagrams came
	// through since. So a path that drops all of them delays one frame in ten minutes.
	minPause, maxPause = time.Second, 10 * time.Minute
	goodRun            = 16
)

// A gate says whether datagrams may be sent at all: a leaky bucket that all frames fill,
// whichever way they go, and a pause after a loss. The zero value is open.
type gate struct {
	emptyAt time.Duration // when the bucket is
	busy    bool          // it ran over, and was not half empty since
	pause   time.Duration // the last
	until   time.Duration // its end
	passed  int           // datagrams acknowledged since it began
}

// admits notes a frame of size bytes on the link, and reports whether it may be a
// datagram. One that does not fit makes the lane busy: more like it may follow, and each
// change to the stream repeats what is in flight.
func (g *gate) admits(now, rtt time.Duration, size int, fits bool) bool {
	depth := burstTrips * rtt
	level := max(g.emptyAt-now, 0)
	g.busy = g.busy && level > depth/2
	level += rtt * time.Duration(size) / fullPacket
	if level > depth || !fits {
		g.busy, level = true, depth
	}
	g.emptyAt = now + level
	return !g.busy && now >= g.until
}

// lost begins a pause.
func (g *gate) lost(now time.Duration) {
	if g.passed >= goodRun {
		g.pause = 0
	}
	g.pause = min(max(2*g.pause, minPause), maxPause)
	g.until, g.passed = now+g.pause, 0
}
