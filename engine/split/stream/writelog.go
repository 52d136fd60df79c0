package stream

import "time"

// maxWriteGroups bounds a writeLog. Further writes join the last group, which keeps the mean and the longest wait.
const maxWriteGroups = 256

// A WriteGroup counts writes to a session's streams.
type WriteGroup struct {
	At    time.Duration // At is the mean time of the writes.
	Count int
}

// A writeLog holds the times of the writes that wait for a frame. It serves only the statistics.
type writeLog struct{ groups []WriteGroup }

func (l *writeLog) add(now time.Duration) {
	n := len(l.groups)
	if n == 0 || (n < maxWriteGroups && l.groups[n-1].At != now) {
		l.groups = append(l.groups, WriteGroup{At: now, Count: 1})
		return
	}

	last := &l.groups[n-1]
	last.Count++
	last.At += (now - last.At) / time.Duration(last.Count)
}

func (l *writeLog) clear() { l.groups = l.groups[:0] }
