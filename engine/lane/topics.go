package lane

import "sheaf/engine/wire"

// A fleet with numbered topics would fill any number of counters, and each status copies and sorts them. Beyond these
// bounds, the lighter topics are summed by message type.
const (
	// maxSentTopics bounds the sent topics of an epoch. Beyond it, the heavier half stays.
	maxSentTopics = 2048
	// maxRetiredTopics bounds the sent topics of all earlier epochs together.
	maxRetiredTopics = 512
	// minTopics is how many topics stay in each direction when an epoch ends to free memory.
	minTopics = 32

	// retiredTopicBytes is the typical memory of a sent topic of an earlier epoch.
	retiredTopicBytes = 160
)

// sentTopicsFor returns the bound on the sent topics of an epoch, which shrinks with its tables.
func sentTopicsFor(limits wire.Limits) int { return min(2*int(limits.Templates), maxSentTopics) }

// boundTopics applies the epoch's bound. The caller holds mu.
func (e *epoch) boundTopics() {
	if sent := e.codec.Merger.Stats(); len(sent.Messages) > e.maxTopics {
		sent.KeepTopics(e.maxTopics / 2)
	}
}

// retiredMemory returns the bytes that the sent topics of the earlier epochs hold.
func (l *Lane) retiredMemory() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.totals.Sent.Messages) * retiredTopicBytes
}

// releaseTopics applies minTopics. It must be called between epochs.
func (l *Lane) releaseTopics() {
	l.counters.Topics.Keep(minTopics)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals.Sent.KeepTopics(minTopics)
}
