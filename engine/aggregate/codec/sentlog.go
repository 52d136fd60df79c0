package codec

// A sentLog records the TCP segments in this gateway's outgoing frames until the peer acknowledges those frames.
// The peer predicts its own headers from these segments, so the local Decoder needs them too. The Encoder appends
// to the log, and the Decoder consumes entries as they are acknowledged.
type sentLog struct {
	frames  uint64           // number of frames written
	unacked queue[sentFrame] // unacknowledged frames that have items, oldest first
	items   queue[item]      // the items of those frames, one for each TCP segment
}

// A sentFrame holds the number of a frame, counted from 1, and how many items it added to the log.
type sentFrame struct {
	number uint64
	items  int
}

// maxSentItems bounds the log. When it is full, new frames are marked so that the peer does not refer to them. A
// lane with a small packet limit keeps only four frames' worth. At 100 bytes per item, the log takes about 3 MB
// per lane. One frame can exceed the bound with its later parts, because its mark is written with the first.
const maxSentItems = 1 << 15

// add records the items of the most recently written frame.
func (h *sentLog) add(items []item) {
	if len(items) > 0 {
		h.unacked.push(sentFrame{h.frames, len(items)})
		h.items.push(items...)
	}
}

// acknowledge applies the items of all frames up to n to the Decoder's state s, and removes them from the log. n
// is the peer's new acknowledgement, and done is its previous one.
func (h *sentLog) acknowledge(s *state, done, n uint64) error {
	if n > h.frames || n < done {
		return invalid("frames acknowledged that were never sent")
	}

	for h.unacked.len() > 0 && h.unacked.first(1)[0].number <= n {
		items := h.items.first(h.unacked.first(1)[0].items)
		for i := range items {
			s.apply(&items[i])
		}
		h.items.pop(len(items))
		h.unacked.pop(1)
	}
	return nil
}
