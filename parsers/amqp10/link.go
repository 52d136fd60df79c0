package amqp10

import (
	"bytes"
	"strconv"

	"sheaf/parsers"
)

// maxLinks is the number of links that are remembered per flow. It is also the number of handles that have a
// fallback topic, such as "#3".
const maxLinks = 64

// links remembers the addresses of a flow's links.
type links struct {
	generation uint32 // counts the calls of Scan
	list       []link
	next       int // index of the last evicted entry; eviction is round-robin
}

type link struct {
	channel  uint16
	attached bool
	handle   uint32
	address  []byte // owned, at most parsers.MaxKeyEvent bytes
	other    []byte // owned and never overwritten, at most parsers.MaxKeyEvent bytes
	used     uint32 // the last generation (call of Scan) in which a span borrowed address
}

func (l *links) find(channel uint16, handle uint32) *link {
	for i := range l.list {
		if k := &l.list[i]; k.handle == handle && k.channel == channel && k.attached {
			return k
		}
	}
	return nil
}

// attach remembers a link's addresses, which it copies.
func (l *links) attach(channel uint16, handle uint32, address, other []byte) {
	k := l.find(channel, handle)
	if k == nil {
		k = l.allocate()
	}
	k.channel = channel
	k.handle = handle
	k.attached = true
	if !bytes.Equal(k.other, other) {
		k.other = bytes.Clone(other)
	}
	switch {
	case len(address) > parsers.MaxKeyEvent:
		k.address = nil
	case bytes.Equal(k.address, address):
	case k.used == l.generation:
		k.address = bytes.Clone(address) // A span of the current Scan still borrows the old bytes.
	default:
		k.address = append(k.address[:0], address...)
	}
}

// allocate returns a free entry, or evicts one if the table is full.
func (l *links) allocate() *link {
	for i := range l.list {
		if k := &l.list[i]; !k.attached {
			return k
		}
	}
	if len(l.list) < maxLinks {
		l.list = append(l.list, link{})
		return &l.list[len(l.list)-1]
	}
	l.next = (l.next + 1) % maxLinks
	return &l.list[l.next]
}

// detach forgets one link, end forgets a session's links, and close forgets all. The address bytes are kept,
// because spans may still borrow them.
func (l *links) detach(channel uint16, handle uint32) {
	if k := l.find(channel, handle); k != nil {
		k.attached = false
	}
}

func (l *links) end(channel uint16) {
	for i := range l.list {
		if k := &l.list[i]; k.channel == channel {
			k.attached = false
		}
	}
}

func (l *links) close() {
	for i := range l.list {
		l.list[i].attached = false
	}
}

// addresses returns a link's addresses, or nil if they are unknown. The bytes are not overwritten during the given
// generation (call of Scan).
func (l *links) addresses(channel uint16, handle uint32, generation uint32) (address, other []byte) {
	k := l.find(channel, handle)
	if k == nil {
		return nil, nil
	}
	k.used = generation
	return k.address, k.other
}

// unknownAddress stands for a link's other address if that matters, but is not known.
var unknownAddress = []byte("#")

// handleTopics holds the fallback topics "#0", "#1" and so on, for links whose address is unknown.
var handleTopics = func() (list [maxLinks][]byte) {
	for i := range list {
		list[i] = strconv.AppendInt([]byte{'#'}, int64(i), 10)
	}
	return list
}()

// Held returns the bytes that the links occupy.
func (f *framer) Held() (n int) {
	const entryBytes = 64
	if l := f.links; l != nil {
		n = (1 + cap(l.list)) * entryBytes
		for i := range l.list {
			n += cap(l.list[i].address) + cap(l.list[i].other)
		}
	}
	return n
}
