package bridge

import (
	"sync"
	"time"
)

// A witness counts the retained messages that devices publish on the topics of the commands. The watch connection
// receives those messages and the commands, but not the copies that mosquitto repeats for the bridge. The zero value is
// ready for use.
type witness struct {
	mu sync.Mutex
	// sightings is emptied when it would exceed maxCrossings entries.
	sightings map[fingerprint]sighting
}

// A sighting is what a witness knows about one message.
type sighting struct {
	// commandAt is when the message last came from the central broker.
	commandAt time.Time
	// waiting counts the devices' messages that have not left the site's queue.
	waiting int
}

// expect records a command that is on its way to the site's broker.
func (w *witness) expect(now time.Time, message fingerprint) {
	w.update(message, func(s *sighting) { s.commandAt = now })
}

// notePublish records a new message on the watch connection. It counts as a device's unless the same command has just
// arrived.
func (w *witness) notePublish(now time.Time, message fingerprint) {
	w.update(message, func(s *sighting) {
		if now.Sub(s.commandAt) >= copyLag {
			s.waiting++
		}
	})
}

func (w *witness) update(message fingerprint, change func(*sighting)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, isKnown := w.sightings[message]
	if w.sightings == nil || (!isKnown && len(w.sightings) == maxCrossings) {
		w.sightings = map[fingerprint]sighting{}
	}
	change(&s)
	w.sightings[message] = s
}

// settle records that a message has left the site's queue, and reports whether a device was seen to publish it.
func (w *witness) settle(message fingerprint) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.sightings[message]
	if s.waiting == 0 {
		return false
	}
	s.waiting--
	w.sightings[message] = s
	return true
}
