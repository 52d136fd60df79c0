package lanecore

import "time"

// peerMargin is how much longer than two round trips a peer that keeps up may take to decode a frame.
const peerMargin = 50 * time.Millisecond

// A lag measures how far delivery is behind for lack of CPU time, at this end or at the peer. The
// encoder then codes fewer messages with the body model. Waiting for the link does not count,
// because larger frames would make that worse.
type lag struct {
	// A poll is one pass over the packets that wait.
	poll         time.Duration // poll is when the current one began.
	since        time.Duration // since is when its oldest packet may have arrived.
	began, ended time.Duration // These are the bounds of the last poll that encoded a frame.

	linkBusy time.Duration // linkBusy is when the link will have carried what it was given.

	// One frame at a time is timed until the peer has decoded it.
	timed   uint64 // timed is the number of that frame, or 0.
	timedAt time.Duration
	peer    time.Duration // peer is how long it is overdue.
}

// beginPoll starts a poll. held says that the last one left packets behind because the path was full.
func (l *lag) beginPoll(now time.Duration, held bool, rtt time.Duration) {
	if held {
		l.linkBusy = now + rtt
	}

	// Arrival times cannot show a backlog, because a busy thread does not read packets either. The
	// packets of a lane that is rarely idle have waited for its previous poll.
	l.poll = now
	l.since = now
	if took := l.ended - l.began; now-l.ended < 2*took {
		l.since -= took
	}
}

// late returns how far delivery is behind. It is negative while the link has work to do.
func (l *lag) late(now time.Duration) time.Duration {
	if now < l.linkBusy {
		return now - l.linkBusy
	}
	return max(now-max(l.since, l.linkBusy), l.peer)
}

// encoded records that the frame with the given number has been built.
func (l *lag) encoded(now time.Duration, frame uint64) {
	l.began = l.poll
	l.ended = now
	if l.timed == 0 {
		l.timed = frame
		l.timedAt = now
	}
}

// acknowledged records how many frames the peer had decoded when it wrote a frame that has just
// arrived. A silent peer is not late, because it may delay its reports.
func (l *lag) acknowledged(now time.Duration, frames uint64, rtt time.Duration) {
	if frames >= l.timed {
		l.timed = 0
		l.peer = 0
		return
	}
	l.peer = max(now-max(l.timedAt, l.linkBusy)-2*rtt-peerMargin, 0)
}
