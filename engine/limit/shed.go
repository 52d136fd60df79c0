package limit

import "time"

// reprieveTime is how long one peer may exceed maxHeld. Even with the smallest tables, the first frame of a backlog can
// do that. If each epoch ended before that frame had left, none of the peer's devices would get another byte.
const reprieveTime = 30 * time.Second

// shed ends the epochs of the largest peers until the rest fit into maxHeld. It is the last resort after reclaim, and
// also applies to light and exempt peers. Their next epochs get smaller tables, so they do not fill the memory again.
// The budget that has just grown loses a tie. The caller holds mu.
func (l *ProcessBudget) shed(grown *Budget) {
	if l.reprieved != nil && !l.reprieved.needsReprieve() {
		l.reprieved = nil
	}

	for l.limit > 0 && l.held-l.running[l.reprieved] > l.maxHeld() {
		largest := l.nextToShed(grown)
		if l.reprieved == nil && largest.needsReprieve() {
			l.reprieved = largest
			continue
		}
		largest.noteFreed(l.now, l.running[largest], true)
		largest.cancel(errLargest)
	}
}

// nextToShed returns the largest peer that has no reprieve. The caller holds mu.
func (l *ProcessBudget) nextToShed(grown *Budget) (largest *Budget) {
	if grown != l.reprieved {
		largest = grown
	}
	for other, held := range l.running {
		if other != l.reprieved && held > l.running[largest] {
			largest = other
		}
	}
	return largest
}

// needsReprieve reports whether the peer's epochs have just been ended although it had the smallest tables.
func (b *Budget) needsReprieve() bool {
	return b.shrinks > maxShrinks && b.process.now < b.changedAt+reprieveTime
}
