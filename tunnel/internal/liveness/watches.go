package liveness

import (
	"cmp"
	"iter"
)

// MaxConns is how many connections a peer has at most. Over TCP each lane is one. A connection over
// UDP is alone, and has the index 0.
const MaxConns = 2

// watches holds a watch for each of the peer's connections. Unused entries are
// nil.
//
// A middlebox may forget one TCP connection and keep the other. When one goes unanswered, a ping on
// the other therefore tells whether the peer is gone or only that connection.
type watches [MaxConns]*watch

// all yields the watches that exist.
func (ws *watches) all() iter.Seq[*watch] {
	return func(yield func(*watch) bool) {
		for _, w := range ws {
			if w != nil && !yield(w) {
				return
			}
		}
	}
}

// first returns any watch, or nil.
func (ws *watches) first() *watch { return cmp.Or(ws[:]...) }

// worst returns a silent watch if there is one, and otherwise the first.
func (ws *watches) worst() *watch {
	for w := range ws.all() {
		if w.state == Silent {
			return w
		}
	}
	return ws.first()
}

// other returns the watch of the peer's other connection, or nil.
func (ws *watches) other(w *watch) *watch { return ws[MaxConns-1-w.index] }

// isolated reports whether w is unanswered although the peer has answered on the other connection since.
func (ws *watches) isolated(w *watch) bool {
	o := ws.other(w)
	return w.state != Up && o != nil && o.state != Silent && o.seen.Heard.After(w.pings.began)
}

// state returns the state of the peer. There must be a connection.
func (ws *watches) state() State {
	state := Up
	for w := range ws.all() {
		if !ws.isolated(w) {
			state = max(state, w.state)
		}
	}
	return state
}

func (ws *watches) step(o *Observation) {
	for w := range ws.all() {
		w.observe(o.Conns[w.index])
	}
	for w := range ws.all() {
		if w == ws.first() && w.cadence.observe(o.Data) {
			w.arrivals++
		}
		w.step(o, ws.isolated(w))
		other := ws.other(w)
		unasked := other != nil && other.state == Up && other.pinged.Before(w.pings.began)
		if unasked && w.state != Up && !ws.isolated(w) {
			other.pingIdle()
		}
	}
}
