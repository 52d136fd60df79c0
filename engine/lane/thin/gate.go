package thin

import (
	"time"

	"sheaf/internal/base/linksize"
)

const (
	// fullPacket is how many bytes datagrams may use per round trip on average. RFC 8085 section
	// 3.1.3 allows one datagram without congestion control. Like QUIC, the gate counts bytes. If
	// it counted packets, 100 idle clients behind a satellite would move to the stream, which
	// sends twice as many.
	fullPacket = linksize.ThinOverhead + MaxPayload
	// burstTrips is how many round trips' allowance may be sent at once (RFC 5681 section 3.1).
	burstTrips = 3
	// After a loss that repeats do not repair, all frames use the congestion-controlled stream for minPause. The pause
	// doubles up to maxPause unless goodRun datagrams have arrived since the last one. A path
	// that drops all datagrams therefore delays one frame in ten minutes.
	minPause, maxPause = time.Second, 10 * time.Minute
	goodRun            = 16
)

// A gate decides whether datagrams may be sent. It is a leaky bucket that all frames fill,
// combined with a pause after a loss. The zero value is open.
type gate struct {
	emptyAt time.Duration // emptyAt is when the bucket will be empty.
	busy    bool          // busy is set from an overflow until the bucket is half empty.
	pause   time.Duration // pause is the length of the latest pause.
	until   time.Duration // until is when that pause ends.
	passed  int           // passed counts the datagrams acknowledged since it began.
}

// An allowance gives the rate and the size of a gate's bucket.
type allowance struct {
	perPacket time.Duration // perPacket is how long a full packet takes to leak out.
	depth     time.Duration // depth is the same for a full bucket.
}

// admits counts a frame of size bytes and reports whether it may be a datagram. A frame that
// does not fit closes the gate, because more may follow and each switch to the stream
// repeats the datagrams in flight.
func (g *gate) admits(now time.Duration, a allowance, size int, fits bool) bool {
	level := max(g.emptyAt-now, 0)
	g.busy = g.busy && level > a.depth/2
	level += a.perPacket * time.Duration(size) / fullPacket
	if level > a.depth || !fits {
		g.busy = true
		level = a.depth
	}
	g.emptyAt = now + level
	return !g.busy && now >= g.until
}

// room returns how many bytes the bucket can take without overflowing.
func (g *gate) room(now time.Duration, a allowance) int {
	level := max(g.emptyAt-now, 0)
	return int(max(a.depth-level, 0) * fullPacket / a.perPacket)
}

// lost begins a pause.
func (g *gate) lost(now time.Duration) {
	if g.passed >= goodRun {
		g.pause = 0
	}
	g.pause = min(max(2*g.pause, minPause), maxPause)
	g.until = now + g.pause
	g.passed = 0
}
