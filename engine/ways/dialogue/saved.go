package dialogue

import (
	"time"

	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
)

// Save returns the argument of [Watcher.Resume].
func (w *Watcher) Save() carryover.Dialogue {
	return carryover.Dialogue{Program: uint32(w.Program()), IsJudged: w.isDone.Load()}
}

// Resume makes a new watcher continue one of the gateway's previous process. It has lost its place in the bytes, so it
// must not be shown any. If the outcome was still open, a client that stays connected counts as logged in, as after an
// encrypted answer. An earlier end has the outcome [ways.Unserved].
func (w *Watcher) Resume(saved carryover.Dialogue) {
	w.opening.program = ways.Program(saved.Program)
	if saved.IsJudged {
		w.isDone.Store(true)
		return
	}

	hasSpoken := w.opening.program != ways.AnyProgram
	if hasSpoken {
		w.follow(func(d *dialogue, now time.Duration) {
			*d = dialogue{stage: answered, isEncrypted: true, answeredAt: now}
		})
	}
}
