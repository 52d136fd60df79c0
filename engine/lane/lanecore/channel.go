package lanecore

import (
	"math"
	"time"

	"sheaf/engine/lane/thin"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// A channel carries encoded frames, and keeps track of the acknowledgements in both directions.
//
// This end owes the peer a report for frames on the stream, so that the peer can tell a lane that
// makes progress from one that has stalled. It owes an answer, which is due sooner, for a datagram
// that asks for one, so that the peer can repair a loss. Any frame pays both debts. On a reliable
// stream, only the frames that ask are owed a report.
type channel struct {
	path      *tunnel.Path  // path belongs to the End.
	minStall  time.Duration // minStall is Config.Stall.
	thin      *thin.End     // thin is nil without datagrams.
	roundTrip *roundTripCap
	requests  *requests // requests is nil unless Config.Reliable is set.

	decoded  uint64        // decoded counts the peer's frames.
	reportAt time.Duration // reportAt is when its stream frames need a report, or Never.

	awaited uint64     // awaited is the last frame that the peer must acknowledge.
	acked   uint64     // acked is the last frame that it has acknowledged.
	stall   StallTimer // stall runs while acked is less than awaited.
	// longestStall is the stall time of the slowest path in this epoch. A peer that sends mostly
	// datagrams has few round-trip samples, and may still retransmit at that path's pace.
	longestStall time.Duration
}

// An outgoing is an encoded frame on its way into a channel.
type outgoing struct {
	data   []byte // data is borrowed until send returns.
	number uint64
	// packets counts those of the frame's largest part. After a loss, many of them send a frame to the stream, which
	// must not cost a window more than the datagrams of its parts would.
	packets int
	request thin.Request
}

func newChannel(cfg *Config, path *tunnel.Path) channel {
	c := channel{path: path, minStall: cfg.Stall, roundTrip: new(roundTripCap), reportAt: Never}
	if cfg.Reliable {
		c.requests = new(requests)
	}

	if cfg.Datagrams {
		c.thin = thin.New(thin.Config{
			RTT:     func() time.Duration { return c.roundTrip.apply(*path).RTT },
			Margin:  func(bytes int) time.Duration { return repairMargin(c.roundTrip.apply(*path), bytes) },
			MaxRate: func() int { return maxDatagramRate(cfg.Class, *path) },
			Padded:  cfg.Padded, Off: cfg.StreamOnly, PeerMaySleep: cfg.PeerMaySleep,
		})
	}

	return c
}

func (c *channel) detectsStalls() bool { return c.minStall > 0 }

// pathChanged follows a change of the path. The start and the end of an outage restart the stall timer.
func (c *channel) pathChanged(now time.Duration, wasSilent bool) {
	if c.path.Silent != wasSilent {
		c.postponeStall(now)
	}

	outageEnded := wasSilent && !c.path.Silent
	if outageEnded && c.thin != nil {
		c.thin.OutageEnded()
	}

	c.roundTrip.pathChanged(c.path)
	c.longestStall = max(c.longestStall, StallTime(0, *c.path))
}

// send adds a frame to out, and reports whether it is a datagram.
func (c *channel) send(out *thin.Output, now time.Duration, f outgoing) (datagram bool) {
	awaited := f.packets > 0
	datagrams := len(out.Datagrams)
	if c.requests != nil {
		awaited = c.requests.sent(now, f)
		if awaited {
			out.Stream = append(out.Stream, wire.RecordAsk)
		}
	}

	if c.thin == nil {
		out.Stream = append(out.Stream, f.data...)
	} else {
		awaited = c.thin.Send(out, now, f.data, f.packets, f.request)
	}
	// Every frame acknowledges the peer's frames, so no report is owed any more.
	c.reportAt = Never

	if awaited && c.detectsStalls() {
		c.awaited = f.number
		if !c.stall.running {
			c.stall.Restart(now)
		}
	}

	datagram = len(out.Datagrams) > datagrams
	if datagram && awaited {
		c.roundTrip.asked(now, f.number)
	}
	return datagram
}

// received records a frame of the peer, which acknowledges so many of ours. It reports whether that
// has made a report due.
func (c *channel) received(now time.Duration, f Frame, acked uint64) (reportDue bool) {
	c.decoded++
	switch {
	case acked >= c.awaited:
		c.stall = StallTimer{}
	case acked > c.acked:
		// A peer that is behind but makes progress is slow, and has not stalled.
		c.stall.Restart(now)
	}
	c.acked = acked

	c.roundTrip.acknowledged(now, acked)
	if c.thin != nil {
		c.thin.Rebuilt(now, f.Packets > 0, acked)
	}

	// Package thin answers the datagrams. A report is never owed for a report, or two idle ends would keep each other
	// busy. On a reliable stream, the peer says which frames need one.
	needsReport := !f.Datagram && f.Packets > 0 && c.detectsStalls()
	if c.requests != nil {
		needsReport = c.requests.received(acked)
	}
	// A report that is already planned keeps its time, so that further frames cannot postpone it.
	if !needsReport || c.reportAt != Never {
		return false
	}

	c.reportAt = now + ReportDelay(c.minStall, *c.path)
	return true
}

// useStream makes the next frame go on the stream.
func (c *channel) useStream() {
	if c.thin != nil {
		c.thin.UseStream()
	}
}

// datagramRoom is [thin.End.Room]. A lane without datagrams has no such limit.
func (c *channel) datagramRoom(now time.Duration) int {
	if c.thin == nil {
		return math.MaxInt
	}
	return c.thin.Room(now)
}

// repair adds the retransmissions and loss reports that are due to out.
func (c *channel) repair(out *thin.Output, now time.Duration) {
	if c.thin == nil {
		return
	}

	losses := c.thin.Stats().Losses
	c.thin.Repair(out, now)
	if c.thin.Stats().Losses > losses {
		c.roundTrip.lost()
	}
}

// answerAt returns when the frames for which the peer has asked must be acknowledged, or Never. For
// datagrams, a short stall time brings that forward, since the peer probably has the same.
func (c *channel) answerAt() time.Duration {
	if c.requests != nil {
		return c.reportAt
	}
	if c.thin == nil {
		return Never
	}

	at, owed := c.thin.AnswerAt()
	switch {
	case !owed:
		return Never
	case !c.detectsStalls():
		return at
	}
	return at - max(thin.Hold-ReportDelay(c.minStall, *c.path), 0)
}

// peerAwaitsAnswer reports whether the peer has asked for the next frame, and will therefore notice its loss.
func (c *channel) peerAwaitsAnswer() bool {
	if c.requests != nil {
		return c.reportAt != Never
	}
	return c.thin != nil && c.thin.PeerAwaitsAnswer()
}

// datagramDeadline returns when datagrams need an answer or a repair, or Never.
func (c *channel) datagramDeadline() time.Duration {
	if c.thin != nil {
		if at, ok := c.thin.RepairAt(); ok {
			return min(at, c.answerAt())
		}
	}
	return c.answerAt()
}

// deadline returns when the channel needs a poll, or Never.
func (c *channel) deadline() time.Duration {
	at := min(c.reportAt, c.datagramDeadline())
	if c.stall.running && !c.path.Silent {
		at = min(at, c.stall.due(c.minStall, *c.path))
	}
	return at
}

func (c *channel) postponeStall(now time.Duration) {
	if c.stall.running {
		c.stall.Restart(now)
	}
}

// checkStall runs the stall timer.
func (c *channel) checkStall(now time.Duration) error {
	if !c.stall.running || now < c.stall.due(c.minStall, *c.path) {
		return nil
	}

	stalled := c.stall.Check(now, *c.path)
	if stalled && now-c.stall.started >= c.longestStall {
		return StallError(max(c.minStall, c.longestStall))
	}

	// The link may have failed, or our address changed, after the transport's last
	// acknowledgement. The tunnel only finds out if something is written to the stream.
	if c.stall.overdue() && c.path.InFlight == 0 {
		c.reportAt = now
		c.useStream()
	}
	return nil
}
