package lanecore

import (
	"time"

	"sheaf/engine/wire"
	"sheaf/tunnel"
)

const (
	// frameTime is how long one frame should occupy the link, since nothing can overtake it.
	frameTime = 25 * time.Millisecond
	// minFrameLimit leaves room for the copies of one full-sized packet, so that a fan-out
	// merges even on the slowest link.
	minFrameLimit = 2000
)

// A grant says what may move from the queue to the transport now.
type grant struct {
	frame      int // frame limits the content of each frame.
	bytes      int // bytes is the room on the path. The last frame may exceed it.
	sparseOnly bool
}

// admitsBacklog reports whether flows that are not sparse may send.
func (g grant) admitsBacklog() bool { return g.bytes > 0 && !g.sparseOnly }

// A pacer keeps the backlog in the fair queue, where sparse flows can overtake it, and out
// of the buffers of the transport and the link, where they cannot.
type pacer struct {
	class tunnel.Class
	// inFlight includes the writes since the last acknowledgement. The transport counts
	// those only once it has sent them.
	inFlight int
	opened   time.Duration // opened is when backlogged flows were last allowed to send.
}

func (pc *pacer) wrote(p tunnel.Path, bytes int) { pc.inFlight = max(pc.inFlight, p.InFlight) + bytes }

func (pc *pacer) acknowledged() { pc.inFlight = 0 }

// retryAt returns when a lane may send a frame even though the window is full. Both lanes
// share the window, and neither may starve the other.
func (pc *pacer) retryAt(p tunnel.Path) time.Duration { return pc.opened + StallTime(time.Second, p) }

func (pc *pacer) grant(now time.Duration, p tunnel.Path) grant {
	window := p.Window
	inFlight := max(pc.inFlight, p.InFlight)
	if pc.class == tunnel.ClassMessages {
		window += window / 8 // Messages take precedence over bulk traffic.
	}

	frame := frameLimit(p)
	switch {
	case p.Silent:
		return grant{}
	case p.Window == 0: // The window is unknown, as over TCP, where a blocking write paces the lane.
		return grant{frame: frame, bytes: frame}
	case inFlight < window, now >= pc.retryAt(p):
		pc.opened = now
		return grant{frame: frame, bytes: min(max(window-inFlight, 1), frame)}
	case inFlight < 2*(window+minFrameLimit): // Sparse flows may exceed a full window, within this bound.
		return grant{frame: frame, bytes: frame, sparseOnly: true}
	}
	return grant{}
}

// frameLimit returns how many bytes the path carries in frameTime.
func frameLimit(p tunnel.Path) int {
	rate := float64(p.Rate)
	if p.Window > 0 && p.RTT > 0 {
		rate = float64(p.Window) / p.RTT.Seconds()
	}
	if pace := float64(p.Pace); pace > 0 && (rate == 0 || pace < rate) {
		rate = pace
	}

	if rate == 0 {
		return wire.MaxFrame
	}
	return int(min(max(rate*frameTime.Seconds(), minFrameLimit), wire.MaxFrame))
}

// IsFast reports whether the path is known to carry the largest packet in a quarter of frameTime, so that such a
// packet delays no other for longer than a frame does. That takes 84 Mbit/s.
func IsFast(p tunnel.Path) bool {
	const least = 4 * wire.MaxPacket
	rate := p.Rate
	if p.Window == 0 { // Over TCP, the kernel's congestion window gives the only estimate.
		rate = p.Pace
	}

	hasCapacity := float64(rate)*frameTime.Seconds() >= least
	return hasCapacity && frameLimit(p) >= least && !p.Silent && !p.Policed
}

// maxDatagramRate returns how many bytes per second a lane may send in thin datagrams, or 0 if only the
// limit of package thin applies. Datagrams bypass the window, and that limit can exceed a slow link's
// rate. The bulk lane leaves half of the link free, so that it builds no queue ahead of messages.
func maxDatagramRate(class tunnel.Class, p tunnel.Path) int {
	if class == tunnel.ClassMessages {
		return 0
	}
	return p.Rate / 2
}
