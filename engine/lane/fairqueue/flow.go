package fairqueue

import "time"

// maxSearch bounds the search for an original. Hosts retransmit their oldest segment.
const maxSearch = 16

// A flow is a FIFO of the packets with one key.
type flow struct {
	key        uint16
	head, tail *Packet
	bytes      int
	deficit    int // deficit is how many bytes the flow may still send in this round.

	list       *flowList
	prev, next *flow
}

func (f *flow) push(p *Packet) {
	if f.head == nil {
		f.head = p
	} else {
		f.tail.next = p
	}
	f.tail = p
	f.bytes += p.size()
}

func (f *flow) pushFront(p *Packet) {
	if f.head == nil {
		f.tail = p
	}
	p.next = f.head
	f.head = p
	f.bytes += p.size()
}

func (f *flow) pop() *Packet {
	p := f.head
	f.head = p.next
	p.next = nil
	if f.head == nil {
		f.tail = nil
	}
	f.bytes -= p.size()
	return p
}

// originalOf returns a packet that p retransmits and that has waited for minAge, or nil.
func (f *flow) originalOf(p *Packet, minAge time.Duration) *Packet {
	for old, n := f.head, 0; old != nil && n < maxSearch; old, n = old.next, n+1 {
		if p.At-old.At >= minAge && p.retransmits(old) {
			return old
		}
	}
	return nil
}

// A flowList is an intrusive list. Unlike container/list, it lets a flow move between
// lists without allocating.
type flowList struct {
	front, back *flow
	len         int
}

// pushBack moves f to the end of l from whichever list it is in.
func (l *flowList) pushBack(f *flow) {
	if f.list != nil {
		f.list.remove(f)
	}
	if l.back == nil {
		l.front = f
	} else {
		l.back.next = f
	}
	f.list = l
	f.prev = l.back
	l.back = f
	l.len++
}

func (l *flowList) remove(f *flow) {
	if f.prev == nil {
		l.front = f.next
	} else {
		f.prev.next = f.next
	}
	if f.next == nil {
		l.back = f.prev
	} else {
		f.next.prev = f.prev
	}
	f.list = nil
	f.prev = nil
	f.next = nil
	l.len--
}
