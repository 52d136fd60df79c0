package stream

import "time"

// gapWeight is the inverse of the weight of a new sample in the mean gap between frames.
const gapWeight = 4

// A rhythm predicts whether another frame will follow in time to reveal the loss of a frame with one-way bytes.
//
// If the frame asks for an acknowledgement, that costs one datagram. If it does not ask and no frame follows, a probe
// and its acknowledgement cost two. A lone frame should therefore ask, and the first frame of a burst should not.
type rhythm struct {
	// meanGap is a moving average of the time between frames, or Never. Its last sample was taken at sampledAt.
	meanGap, sampledAt time.Duration

	trafficAt time.Duration // trafficAt is the time of the last frame that was no probe.
	isLone    bool          // isLone is set if that frame came too late to reveal the loss of the one before.
	// expectsBurst is set if a probe has followed the end of a burst. The next frame probably begins another.
	expectsBurst bool
}

func newRhythm(now time.Duration) rhythm {
	return rhythm{meanGap: Never, sampledAt: now, trafficAt: now}
}

// sent records a frame that is no probe, and whose one-way bytes have the given longest wait. It reports whether the
// next frame is expected too late to reveal a loss within the time reveal.
func (r *rhythm) sent(now, wait, reveal time.Duration) (isNextLate bool) {
	r.sample(now, wait)
	isNextLate = isTooRare(r.meanGap, reveal) && !r.expectsBurst

	r.isLone = now-r.trafficAt > reveal
	r.trafficAt = now
	r.expectsBurst = false
	return isNextLate
}

// probed records a probe, which was needed because no frame had followed the last one.
func (r *rhythm) probed(now time.Duration) {
	if r.isLone {
		// As a sample, the probe would halve the gap between lone frames. They would never ask, and each need a probe.
		return
	}
	r.sample(now, 0)
	r.expectsBurst = true
}

func (r *rhythm) sample(now, wait time.Duration) {
	longest := 2 * revealTime(wait)
	if r.meanGap == Never {
		r.meanGap = longest // The first frames ask, until a shorter gap has been seen.
	} else {
		r.meanGap += (min(now-r.sampledAt, longest) - r.meanGap) / gapWeight
	}
	r.sampledAt = now
}

// isTooRare reports whether frames with the given mean gap cannot be relied on to reveal a loss within the time reveal.
func isTooRare(gap, reveal time.Duration) bool { return gap > reveal*3/4 }
