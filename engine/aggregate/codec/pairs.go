package codec

import (
	"iter"

	"sheaf/parsers"
)

// A NewFlow is a flow that the peer announced in its last frame.
type NewFlow struct {
	Key  parsers.FlowKey
	peer peerCID
}

// Learned updates the Encoder with the frame that d has just decoded, after the caller has verified its digest.
// The iterator yields the frame's new TCP flows. For each, the caller must call Pair if it knows the reverse
// direction, and Unpaired if not. It must do so inside the loop, because later segments of the frame may change
// the result.
func (e *Encoder) Learned(d *Decoder) iter.Seq[NewFlow] {
	return func(yield func(NewFlow) bool) {
		e.rebuilt++
		e.peerSpare = d.spare

		more := true
		for i := range d.items {
			it := &d.items[i]
			if it.fresh {
				e.forgetUnpaired(asPeerCID(it.cid))
			}
			e.apply(it)

			if it.payload && it.end-it.begin < fullSegment {
				connection := it.key.Reverse()
				e.slicer.noteSmall(e.now, &connection)
			}

			// The loop continues after the caller has stopped, because the state needs every segment.
			if it.fresh && more {
				more = yield(NewFlow{it.key, asPeerCID(it.cid)})
			}
		}
	}
}

// Pair records that the outgoing flow f is the reverse direction of the peer's new flow. The next frame announces
// this to the peer.
func (e *Encoder) Pair(f *Flow, n NewFlow) {
	if !e.views.table[n.peer.index()].own.none() {
		return // The peer has already paired the flow.
	}

	if c := e.context(f.cid); c != nil && c.reverse.none() && len(e.pairs) < maxPairs {
		e.pairs = append(e.pairs, pair{f.cid, n.peer})
		return
	}
	e.Unpaired(n)
}

// Unpaired records a new flow from the peer whose reverse direction has not been seen yet.
func (e *Encoder) Unpaired(n NewFlow) {
	if !e.views.table[n.peer.index()].own.none() {
		return
	}
	e.unpaired[n.Key] = n.peer
	e.peakUnpaired = max(e.peakUnpaired, len(e.unpaired))
}

// forgetUnpaired forgets a flow from the peer when its CID is reused.
func (e *Encoder) forgetUnpaired(p peerCID) {
	if v := e.viewAt(p); v != nil && e.unpaired[v.key] == p {
		delete(e.unpaired, v.key)
	}
}

// reverse returns the peer's unpaired flow that is the reverse direction of a new outgoing flow, or none.
func (e *Encoder) reverse(key *parsers.FlowKey) peerCID {
	suffix := key.Reverse()
	peer, ok := e.unpaired[suffix]
	if !ok {
		return peerCID{}
	}

	delete(e.unpaired, suffix)
	if v := e.viewAt(peer); v == nil || !v.own.none() || v.key != suffix {
		return peerCID{}
	}
	return peer
}

// Each frame starts with the pairs found since the previous frame. Most frames have none, because a flow that
// replies to another is paired when it is announced.

// commitPairs drops the pairs whose flows have changed since they were found, and returns the others. It applies
// each to the state immediately, so that a flow that was found twice is paired only once.
func (e *Encoder) commitPairs(pairs []pair) []pair {
	keep := pairs[:0]
	for _, p := range pairs {
		v := e.viewAt(p.peer)
		f := e.context(p.own)
		bothUnpaired := f != nil && v != nil && v.own.none() && f.reverse.none()
		if bothUnpaired && v.key == f.key.Reverse() {
			e.pair(p.own, p.peer)
			keep = append(keep, p)
		}
	}
	return keep
}
