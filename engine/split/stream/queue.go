package stream

// A queue is a list of streams in which each can be moved without allocation. The zero value is empty.
type queue struct{ front, back *link }

// A link is a stream's place in one queue.
type link struct {
	stream     *Stream
	queue      *queue // queue is nil while the link is in none.
	prev, next *link
}

// first returns the stream at the front, or nil.
func (q *queue) first() *Stream {
	if q.front == nil {
		return nil
	}
	return q.front.stream
}

// hasOthers reports whether q holds any link but l.
func (q *queue) hasOthers(l *link) bool { return q.front != nil && (q.front != l || q.back != l) }

// push moves l to the back of q.
func (q *queue) push(l *link) {
	l.remove()
	l.queue = q
	l.prev = q.back
	if q.back != nil {
		q.back.next = l
	} else {
		q.front = l
	}
	q.back = l
}

// remove takes l out of its queue, if it is in one.
func (l *link) remove() {
	q := l.queue
	if q == nil {
		return
	}
	if l.prev != nil {
		l.prev.next = l.next
	} else {
		q.front = l.next
	}
	if l.next != nil {
		l.next.prev = l.prev
	} else {
		q.back = l.prev
	}
	l.queue = nil
	l.prev = nil
	l.next = nil
}
