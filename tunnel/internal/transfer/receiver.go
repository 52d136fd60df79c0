package transfer

import (
	"slices"
	"sort"
	"time"
)

// maxSpans bounds the gaps in a receiver's buffer. Chunks may use half of them. The rest is enough
// for a record behind each chunk that a writer may have outstanding.
const maxSpans = 2 * (maxChunks + 1)

// A receiver reassembles the peer's records and chunks. It has no clock or lock.
type receiver struct {
	read int64
	held []span // held lists what has arrived beyond read, in ascending order.
	data buffer

	header []byte // header is the start of a record's header.
	record record // record is what remains of the current record.
	cursor int64

	owed      bool // owed is set if a receipt needs to be sent.
	probed    bool
	announced int64 // announced is the value of read in the last receipt.
	newest    int64
	newestAt  time.Time
}

// add stores the part of b that has not been read. It reports whether any byte was new, and fails
// if the bytes go beyond the limit, or would make more than the given number of spans.
func (r *receiver) add(offset int64, b []byte, limit int64, spans int) (fresh bool, err error) {
	s := span{max(offset, r.read), offset + int64(len(b))}
	if s.to <= s.from {
		return false, nil
	}
	i := sort.Search(len(r.held), func(i int) bool { return r.held[i].to >= s.from })
	merged := s
	k := i
	for ; k < len(r.held) && r.held[k].from <= s.to; k++ {
		merged = span{min(merged.from, r.held[k].from), max(merged.to, r.held[k].to)}
	}
	switch {
	case k > i && merged == r.held[i]:
		return false, nil
	case s.to > limit, k == i && len(r.held) >= spans:
		return false, ErrProtocol
	}
	for _, old := range r.held[i:k] { // Bytes that have arrived never change.
		if s.from < old.from {
			r.data.write(s.from, b[s.from-offset:old.from-offset])
		}
		s.from = max(s.from, min(old.to, s.to))
	}
	r.data.write(s.from, b[s.from-offset:])
	r.held = slices.Replace(r.held, i, k, merged)
	return true, nil
}

// addChunk stores a chunk, and reports whether it was new.
func (r *receiver) addChunk(now time.Time, offset int64, b []byte) bool {
	fresh, _ := r.add(offset, b, creditLimit(r.read), maxSpans/2) // A chunk that is refused counts as lost.
	if fresh {
		r.owed = true
		r.newest = offset
		r.newestAt = now
	}
	return fresh
}

// addRecords takes the next bytes of the QUIC stream. To bound the buffer, the caller takes what is
// readable before it fetches more.
func (r *receiver) addRecords(b []byte) error {
	for len(b) > 0 {
		if r.record.len() == 0 {
			had := len(r.header)
			r.header = append(r.header, b[:min(len(b), maxRecordHeader-had)]...)
			next, n, err := parseRecord(r.header, r.cursor)
			if n == 0 {
				return err
			}
			r.record = next
			r.header = r.header[:0]
			b = b[n-had:]
			if !next.repair {
				r.cursor = next.to
			}
		}
		n := min(len(b), r.record.len())
		if _, err := r.add(r.record.from, b[:n], creditLimit(r.firstGap()), maxSpans); err != nil {
			return err
		}
		r.record.from += int64(n)
		b = b[n:]
		if r.record.repair && r.record.len() == 0 {
			r.owed = true
			r.probed = true
		}
	}
	return nil
}

func (r *receiver) readable() bool { return len(r.held) > 0 && r.held[0].from == r.read }

// firstGap returns the offset of the first byte that has not arrived.
func (r *receiver) firstGap() int64 {
	if r.readable() {
		return r.held[0].to
	}
	return r.read
}

// take moves the next bytes into p.
func (r *receiver) take(p []byte) int {
	if !r.readable() {
		return 0
	}
	n := len(r.data.appendSpan(p[:0], span{r.read, min(r.held[0].to, r.read+int64(len(p)))}))
	r.read += int64(n)
	r.held[0].from = r.read
	if r.held[0].len() == 0 {
		r.held = slices.Delete(r.held, 0, 1)
	}
	r.data.release(r.read, len(r.held) == 0)
	if r.read-r.announced >= (creditLimit(r.announced)-r.announced)/4 {
		r.owed = true
	}
	return n
}

// receipt returns the next receipt, which is valid until the receiver changes.
func (r *receiver) receipt(now time.Time, clock uint16) receipt {
	next := receipt{
		read:   r.read,
		probed: r.probed,
		clock:  clock,
		newest: r.newest,
		held:   r.held[:min(len(r.held), maxReported)],
	}
	if !r.newestAt.IsZero() {
		next.delay = now.Sub(r.newestAt)
	}
	r.owed = false
	r.probed = false
	r.announced = r.read
	return next
}
