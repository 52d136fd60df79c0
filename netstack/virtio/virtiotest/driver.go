//go:build linux

package virtiotest

import (
	"encoding/binary"
	"fmt"

	"sheaf/netstack/virtio"
)

// MaxParts is the most descriptors that a Driver puts in an indirect table.
const MaxParts = 16

// A Driver is a well-behaved driver for one ring. It returns an error when the device breaks a rule. Only one
// goroutine at a time may use it, but the device may run concurrently. It does not allocate in the steady state.
//
// Each descriptor has its own fixed area of guest memory, called a slot. Each part of a buffer is stored in the
// slot of its descriptor. With FeatureIndirect, all parts are stored consecutively in the slot of the one
// descriptor that points to their table.
type Driver struct {
	Ring
	slot   int
	slots  uint64 // the guest address of the first slot
	tables uint64 // the guest address of the indirect tables, each of MaxParts descriptors, or 0

	free    []uint16 // a stack of free descriptors
	sizes   []int    // the length of each descriptor's data
	next    []uint16 // each descriptor's successor in its chain; the last one points to itself
	pending []uint16 // the heads of outstanding chains, by available index

	avail     uint16 // index of the next buffer
	published uint16 // the available index that the device sees
	used      uint16 // index of the next completed buffer
	bytes     []byte // the result of the last Reap
	frame     []byte // the result of the last ReapFrame
}

// NewDriver allocates a ring in m, with slot bytes of buffer space for each descriptor.
func NewDriver(m *Memory, size, slot int, features uint64) (*Driver, error) {
	r, err := NewRing(m, size, features)
	if err != nil {
		return nil, err
	}
	return r.NewDriver(slot)
}

// NewDriver returns a driver for r that starts at the used index in memory.
func (r Ring) NewDriver(slot int) (*Driver, error) {
	size := r.Config.Size
	d := &Driver{
		Ring:    r,
		slot:    slot,
		free:    make([]uint16, 0, size),
		sizes:   make([]int, size),
		next:    make([]uint16, size),
		pending: make([]uint16, size),
	}
	var err error
	if d.slots, err = r.Memory.Alloc(size*slot, 1); err != nil {
		return nil, err
	}
	if r.Config.Features&virtio.FeatureIndirect != 0 {
		if d.tables, err = r.Memory.Alloc(size*MaxParts*DescLen, 1); err != nil {
			return nil, err
		}
	}
	for i := range size {
		d.free = append(d.free, uint16(size-1-i))
	}
	d.StartAt(r.UsedIndex())
	return d, nil
}

// StartAt sets both indexes of a ring that neither side has used yet.
func (d *Driver) StartAt(index uint16) {
	d.avail = index
	d.published = index
	d.used = index
	d.SetAvailIndex(index)
	d.SetUsedIndex(index)
	d.SetUsedEvent(index)
}

// Send adds a device-readable buffer with one descriptor for each part. It returns false if too few descriptors
// are free, which is always so for a chain longer than the ring (virtio 1.2 section 2.7.5.3.1). It panics if a
// part does not fit its slot.
func (d *Driver) Send(parts ...[]byte) bool {
	return d.add(len(parts), 0, func(i int) int { return len(parts[i]) },
		func(i int, at uint64) { d.Memory.Write(at, parts[i]) })
}

// Post adds a device-writable buffer with one descriptor for each size. It returns false if too few descriptors
// are free.
func (d *Driver) Post(sizes ...int) bool {
	return d.add(len(sizes), Write, func(i int) int { return sizes[i] }, func(int, uint64) {})
}

// add makes a buffer of n parts available.
func (d *Driver) add(n int, flags uint16, size func(i int) int, fill func(i int, at uint64)) bool {
	if d.tables != 0 && n <= min(MaxParts, d.Config.Size) {
		return d.addIndirect(n, flags, size, fill)
	}
	if n > len(d.free) {
		return false
	}
	heads := d.free[len(d.free)-n:]
	d.free = d.free[:len(d.free)-n]
	for i, id := range heads {
		d.fits(size(i))
		desc := Descriptor{Addr: d.slotAt(id), Len: uint32(size(i)), Flags: flags}
		d.next[id] = id
		d.sizes[id] = size(i)
		if i < n-1 {
			desc.Flags |= Next
			desc.Next = heads[i+1]
			d.next[id] = heads[i+1]
		}
		fill(i, desc.Addr)
		d.SetDescriptor(int(id), desc)
	}
	d.offer(heads[0])
	return true
}

// addIndirect makes a buffer available whose descriptors are in a table.
func (d *Driver) addIndirect(n int, flags uint16, size func(i int) int, fill func(i int, at uint64)) bool {
	if len(d.free) == 0 {
		return false
	}
	id := d.free[len(d.free)-1]
	d.free = d.free[:len(d.free)-1]
	table := d.tables + uint64(id)*MaxParts*DescLen
	total := 0
	for i := range n {
		desc := Descriptor{Addr: d.slotAt(id) + uint64(total), Len: uint32(size(i)), Flags: flags}
		if i < n-1 {
			desc.Flags |= Next
			desc.Next = uint16(i + 1)
		}
		total += size(i)
		d.fits(total)
		fill(i, desc.Addr)
		desc.Put(d.Memory, table+uint64(i)*DescLen)
	}
	d.next[id] = id
	d.sizes[id] = total
	d.SetDescriptor(int(id), Descriptor{Addr: table, Len: uint32(n * DescLen), Flags: Indirect})
	d.offer(id)
	return true
}

func (d *Driver) fits(n int) {
	if n > d.slot {
		panic(fmt.Sprintf("virtiotest: %d bytes in a slot of %d", n, d.slot))
	}
}

func (d *Driver) slotAt(id uint16) uint64 { return d.slots + uint64(id)*uint64(d.slot) }

// offer puts a head into the available ring.
func (d *Driver) offer(head uint16) {
	d.SetAvail(d.avail, head)
	d.pending[int(d.avail)&(d.Config.Size-1)] = head
	d.avail++
}

// Kick makes the buffers added since the last Kick visible to the device, and reports whether the device wants to
// be notified.
func (d *Driver) Kick() bool {
	if d.avail == d.published {
		return false
	}
	n := d.avail - d.published
	d.published = d.avail
	d.SetAvailIndex(d.avail)
	if d.Config.Features&virtio.FeatureEventIndex != 0 {
		return d.avail-d.AvailEvent()-1 < n
	}
	return !d.NoNotify()
}

// Free returns how many descriptors are free.
func (d *Driver) Free() int { return len(d.free) }

// Reap reclaims the next completed buffer and returns the bytes that the device wrote to it. They are valid until
// the next Reap. ok is false if no buffer is complete. An error means that the device corrupted the ring, and
// leaves the Driver unusable.
func (d *Driver) Reap() (p []byte, ok bool, err error) {
	n := d.UsedIndex() - d.used
	if int(n) > int(d.published-d.used) {
		return nil, false, fmt.Errorf("virtiotest: %d buffers finished of %d", n, d.published-d.used)
	}
	if n == 0 {
		return nil, false, nil
	}
	id, length := d.Used(d.used)
	if want := d.pending[int(d.used)&(d.Config.Size-1)]; id != uint32(want) {
		return nil, false, fmt.Errorf("virtiotest: buffer %d finished instead of %d", id, want)
	}
	d.used++
	d.bytes = d.bytes[:0]
	left := int(length)
	for i := uint16(id); ; i = d.next[i] {
		k := min(left, d.sizes[i])
		d.bytes = d.Memory.AppendRead(d.bytes, d.slotAt(i), k)
		left -= k
		d.free = append(d.free, i)
		if d.next[i] == i {
			break
		}
	}
	if left > 0 {
		return nil, false, fmt.Errorf("virtiotest: %d bytes written, %d more than the buffer has", length, left)
	}
	return d.bytes, true, nil
}

// ReapFrame returns the next frame from a NIC's receive queue, without its header. With FeatureMergeable, the
// frame may span several buffers. It is valid until the next ReapFrame.
func (d *Driver) ReapFrame() (frame []byte, ok bool, err error) {
	p, ok, err := d.Reap()
	if !ok {
		return nil, false, err
	}
	if len(p) < virtio.NetHeaderLen {
		return nil, false, fmt.Errorf("virtiotest: a header of %d bytes", len(p))
	}
	n := int(binary.LittleEndian.Uint16(p[virtio.NetHeaderLen-2:]))
	if n == 0 || (n > 1 && d.Config.Features&virtio.FeatureMergeable == 0) {
		return nil, false, fmt.Errorf("virtiotest: a frame of %d buffers", n)
	}
	d.frame = append(d.frame[:0], p[virtio.NetHeaderLen:]...)
	for ; n > 1; n-- {
		// The device must publish all buffers of a frame together (virtio 1.2 section 5.1.6.4.1).
		p, ok, err := d.Reap()
		if err != nil {
			return nil, false, err
		}
		if !ok {
			return nil, false, fmt.Errorf("virtiotest: %d buffers of a frame are missing", n-1)
		}
		d.frame = append(d.frame, p...)
	}
	return d.frame, true, nil
}

// Arm asks the device for an interrupt when it completes a buffer. more is true if one is already complete, in
// which case the interrupt may never come.
func (d *Driver) Arm() (more bool) {
	if d.Config.Features&virtio.FeatureEventIndex != 0 {
		d.SetUsedEvent(d.used)
	} else {
		d.SetNoInterrupt(false)
	}
	return d.UsedIndex() != d.used
}

// Disarm tells the device that it need not interrupt.
func (d *Driver) Disarm() {
	if d.Config.Features&virtio.FeatureEventIndex == 0 {
		d.SetNoInterrupt(true)
	}
}
