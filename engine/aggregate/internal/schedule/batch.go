package schedule

import (
	"time"

	"sheaf/internal/base/linksize"
)

const (
	// burstWindow is the longest window that the ordinary rules use. It is shorter than
	// a host's delayed ACK, so waiting this long in vain does no harm.
	burstWindow = 25 * time.Millisecond
	// maxBurstGap is how many windows a pause counts for in the mean gap. Batching therefore
	// continues as long as most bursts are soon followed by another.
	maxBurstGap = 2
	// gapMargin is the inverse of the share by which the next burst may be later than the mean.
	gapMargin = 8
)

// A batcher applies a window that is longer than burstWindow, by joining several bursts of
// messages in one frame.
//
// Such a delay has a price: hosts retransmit until their timeouts have adapted (RFC 6298).
// A batch therefore stays open only while another burst is expected before the window ends.
// Only new messages count as bursts. The direction that merely acknowledges answers each
// batch promptly, so the hosts' round trip grows by one window and not by two.
type batcher struct {
	window   time.Duration // window is zero if batching is off.
	meanGap  time.Duration // meanGap is a moving average of the time between bursts.
	burstEnd time.Duration // burstEnd is burstWindow after the start of the latest burst.

	// content and coded are fading sums of recent frames before and after compression.
	content, coded int64

	// These fields describe the current frame.
	limit deadline // limit is one window after its first message.
	due   deadline // due is set if the frame is a batch.
}

func newBatcher(window time.Duration) batcher {
	if window <= burstWindow {
		return batcher{}
	}
	return batcher{window: window, meanGap: window}
}

func (b *batcher) enabled() bool { return b.window > 0 }

// add records a message that is neither a retransmission nor an acknowledgement.
func (b *batcher) add(now time.Duration) {
	if !b.enabled() {
		return
	}
	if now >= b.burstEnd {
		gap := now + burstWindow - b.burstEnd
		b.meanGap += (min(gap, maxBurstGap*b.window) - b.meanGap) / meanSamples
		b.burstEnd = now + burstWindow
	}
	b.limit.by(now + b.window)
	if b.nextBurst() < b.limit.at {
		b.due = b.limit
	} else if b.due.set {
		b.due.by(b.burstEnd)
	}
}

// addAck records an acknowledgement, which waits for the next batch if one is about to begin.
// Otherwise a broker with Nagle's algorithm would need two round trips to answer each batch.
func (b *batcher) addAck(now time.Duration) {
	if end := b.burstEnd - burstWindow + b.window; !b.limit.set && now < b.nextBurst() && b.nextBurst() < end {
		b.due.by(end)
	}
}

// fill ends the batch if its content is expected to fill a packet. It still lasts for one burst.
func (b *batcher) fill(now time.Duration, content int) {
	if b.due.set && b.limit.set && int64(content)*b.coded > linksize.FullBatch*b.content {
		b.due.by(max(now, b.limit.at-b.window+burstWindow))
	}
}

// nextBurst returns the time by which another burst is expected.
func (b *batcher) nextBurst() time.Duration {
	return b.burstEnd - burstWindow + b.meanGap + b.meanGap/gapMargin
}

// flushed begins the next frame. If the last one had messages, it records how well that was compressed.
func (b *batcher) flushed(content, coded int) {
	if b.limit.set {
		b.content = b.content/2 + int64(content)
		b.coded = b.coded/2 + int64(coded)
	}
	b.limit = deadline{}
	b.due = deadline{}
}
