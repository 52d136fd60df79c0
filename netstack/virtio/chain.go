package virtio

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Flags of a descriptor (virtio 1.2 section 2.7.5).
const (
	descNext     = 1 // VIRTQ_DESC_F_NEXT
	descWrite    = 2 // VIRTQ_DESC_F_WRITE: the buffer is device-writable
	descIndirect = 4 // VIRTQ_DESC_F_INDIRECT
)

// descLen is the length of a descriptor, in bytes: address 8, length 4, flags 2, next 2.
const descLen = 16

// maxChain limits the total bytes of a chain. It is half of what virtio 1.2 section 2.7.5.2 allows, so that it
// fits a 32-bit int. Real messages are far shorter.
const maxChain = math.MaxInt32

// A descriptor is a private copy of a descriptor in guest memory.
type descriptor struct {
	addr        uint64
	len         uint32
	flags, next uint16
}

func makeDescriptor(addr, rest uint64) descriptor {
	return descriptor{addr, uint32(rest), uint16(rest >> 32), uint16(rest >> 48)}
}

// A chain iterates over the descriptors of one buffer, and loads each only once.
type chain struct {
	queue    *Queue
	indirect bool
	table    uint64 // the guest address of the indirect table
	entries  uint32 // the number of descriptors in the current table
	next     uint16 // the index of the next descriptor in the current table
	end      bool   // set after the last descriptor
	left     int    // how many more descriptors are allowed
	total    uint64 // the total length of the descriptors so far
	flags    uint16 // the direction that every descriptor must have: descWrite or 0
}

// chain returns an iterator that starts at descriptor head of the ring's main table.
func (q *Queue) chain(head, flags uint16) chain {
	return chain{queue: q, entries: uint32(q.size), next: head, left: int(q.size), flags: flags}
}

// step returns the next descriptor. ok is false after the last.
func (c *chain) step() (d descriptor, ok bool, err error) {
	if c.end {
		return d, false, nil
	}
	if d, err = c.load(); err != nil {
		return d, false, err
	}
	for d.flags&descIndirect != 0 { // This cannot loop, because enter rejects nested tables.
		if err := c.enter(d); err != nil {
			return d, false, err
		}
		if d, err = c.load(); err != nil {
			return d, false, err
		}
	}
	// A chain must not be longer than the queue, even in an indirect table (section 2.7.5.3.1). This check also
	// catches cycles.
	c.left--
	if c.left < 0 {
		return d, false, fmt.Errorf("%w: more than %d descriptors", ErrChain, c.queue.size)
	}
	c.total += uint64(d.len)
	switch {
	case d.flags&descWrite != c.flags:
		return d, false, ErrDirection
	case d.len == 0 || c.total > maxChain:
		return d, false, fmt.Errorf("%w: %d bytes, %d in all", ErrLength, d.len, c.total)
	}
	c.next = d.next
	c.end = d.flags&descNext == 0
	return d, true, nil
}

// load copies the descriptor at c.next.
func (c *chain) load() (descriptor, error) {
	if uint32(c.next) >= c.entries {
		return descriptor{}, fmt.Errorf("%w: %d of %d", ErrDescriptor, c.next, c.entries)
	}
	if !c.indirect {
		b := c.queue.desc[descLen*int(c.next):]
		return makeDescriptor(load64(b), load64(b[8:])), nil
	}
	// An indirect table may be unaligned or span regions, so copy the descriptor out.
	b := c.queue.entry[:]
	if err := c.queue.memory.read(b, c.table+descLen*uint64(c.next)); err != nil {
		return descriptor{}, err
	}
	return makeDescriptor(binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])), nil
}

// enter continues the chain in the indirect table that d points to. The direction flag of d is ignored (section
// 2.7.5.3.2). Ordinary descriptors may precede d, but none may follow it.
func (c *chain) enter(d descriptor) error {
	switch {
	case c.queue.features&FeatureIndirect == 0:
		return fmt.Errorf("%w: not negotiated", ErrIndirect)
	case c.indirect:
		return fmt.Errorf("%w: nested indirect table", ErrIndirect)
	case d.flags&descNext != 0:
		return fmt.Errorf("%w: indirect descriptor with the NEXT flag", ErrIndirect)
	case d.len == 0 || d.len%descLen != 0:
		return fmt.Errorf("%w: a table of %d bytes", ErrIndirect, d.len)
	}
	c.indirect = true
	c.table = d.addr
	c.entries = d.len / descLen
	c.next = 0
	return nil
}
