package virtio

import (
	"errors"
	"fmt"
	"unsafe"
)

// MaxRegions is the most regions in one Memory. It is the capacity of a vhost-user memory table ("Memory regions
// description" in that protocol's specification).
const MaxRegions = 8

// regionAlign is the required alignment of a region's addresses and length. It equals that of a descriptor table,
// the strictest in virtio 1.2 section 2.7. Anything that is aligned in the guest is then aligned in this process
// too, and the 32-bit word around a 16-bit ring field never crosses a region's boundary.
const regionAlign = 16

// ErrRegions reports an invalid table of regions. This is the hypervisor's error, not the guest's.
var ErrRegions = errors.New("virtio: invalid memory region table")

// A Region is a contiguous part of a guest's memory that is mapped into this process.
type Region struct {
	Guest uint64 // physical address in the guest
	User  uint64 // address in the hypervisor's process, which vhost-user uses to locate rings
	Data  []byte // the mapping, which must stay valid while the Memory or any of its Queues is in use
}

// A Memory is the memory of one guest. It is immutable and safe for concurrent use. A new region table requires a
// new Memory and new Queues.
type Memory struct {
	regions []Region
}

// NewMemory returns a Memory made of the regions, which may be in any order. Guest, User, and the address and
// length of Data must be multiples of 16. There must be 1 to MaxRegions regions. None may be empty, reach the end
// of an address space, or overlap another in the guest. Otherwise the error wraps ErrRegions. Regions may overlap
// in the hypervisor, because a board can map the same memory at two addresses.
func NewMemory(regions []Region) (*Memory, error) {
	if len(regions) == 0 || len(regions) > MaxRegions {
		return nil, fmt.Errorf("%w: %d regions", ErrRegions, len(regions))
	}
	for i, r := range regions {
		size := uint64(len(r.Data))
		here := uint64(uintptr(unsafe.Pointer(unsafe.SliceData(r.Data))))
		switch {
		case size == 0:
			return nil, fmt.Errorf("%w: region %d is empty", ErrRegions, i)
		case (r.Guest|r.User|size|here)%regionAlign != 0:
			return nil, fmt.Errorf("%w: region %d is not aligned to %d bytes", ErrRegions, i, regionAlign)
		case r.Guest+size < size || r.User+size < size:
			return nil, fmt.Errorf("%w: region %d passes the end of the address space", ErrRegions, i)
		}
		for j, other := range regions[:i] {
			if r.Guest < other.Guest+uint64(len(other.Data)) && other.Guest < r.Guest+size {
				return nil, fmt.Errorf("%w: regions %d and %d overlap", ErrRegions, j, i)
			}
		}
	}
	return &Memory{regions: append([]Region(nil), regions...)}, nil
}

// UserToGuest translates the range of n bytes at hypervisor address user to a guest address. It returns ErrAddress
// unless the range lies within one region.
func (m *Memory) UserToGuest(user, n uint64) (guest uint64, err error) {
	for i := range m.regions {
		r := &m.regions[i]
		size := uint64(len(r.Data))
		if offset := user - r.User; offset < size && n <= size-offset {
			return r.Guest + offset, nil
		}
	}
	return 0, fmt.Errorf("%w: %d bytes at %#x of the hypervisor", ErrAddress, n, user)
}

// span returns up to n bytes at address guest, stopping at the end of the region. The result is empty if the
// address is unmapped. Adding its length to guest cannot overflow, because no region reaches the end of the
// address space.
func (m *Memory) span(guest, n uint64) []byte {
	for i := range m.regions {
		r := &m.regions[i]
		if offset := guest - r.Guest; offset < uint64(len(r.Data)) {
			return r.Data[offset:][:min(n, uint64(len(r.Data))-offset)]
		}
	}
	return nil
}

// part returns the n bytes at guest that hold one part of a ring. They must lie within one region.
func (m *Memory) part(guest uint64, n int) ([]byte, error) {
	b := m.span(guest, uint64(n))
	if len(b) < n {
		return nil, fmt.Errorf("%w: %d bytes of a ring at %#x", ErrAddress, n, guest)
	}
	return b[:n:n], nil
}

// read fills dst from address guest. The range may span adjacent regions.
func (m *Memory) read(dst []byte, guest uint64) error {
	for len(dst) > 0 {
		b := m.span(guest, uint64(len(dst)))
		if len(b) == 0 {
			return outside(guest)
		}
		dst = dst[copy(dst, b):]
		guest += uint64(len(b))
	}
	return nil
}

// write copies src to address guest. The range may span adjacent regions.
func (m *Memory) write(guest uint64, src []byte) error {
	for len(src) > 0 {
		b := m.span(guest, uint64(len(src)))
		if len(b) == 0 {
			return outside(guest)
		}
		src = src[copy(b, src):]
		guest += uint64(len(b))
	}
	return nil
}

// check returns an error unless all n bytes at address guest are mapped.
func (m *Memory) check(guest, n uint64) error {
	for n > 0 {
		b := m.span(guest, n)
		if len(b) == 0 {
			return outside(guest)
		}
		guest += uint64(len(b))
		n -= uint64(len(b))
	}
	return nil
}

func outside(guest uint64) error { return fmt.Errorf("%w: %#x", ErrAddress, guest) }
