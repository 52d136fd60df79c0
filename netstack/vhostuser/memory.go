//go:build linux

package vhostuser

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"unsafe"

	"golang.org/x/sys/unix"

	"sheaf/netstack/virtio"
)

// A regionInfo is one entry of the front end's memory table.
type regionInfo struct {
	guest, size, user, offset uint64
}

// A memory is the guest's memory, mapped into this process according to one memory table.
type memory struct {
	table *virtio.Memory
	maps  [][]byte // the mappings, for unmap
}

// mapMemory maps the regions of a memory table. fds holds the file of each region, and remains owned by the
// caller.
func mapMemory(regions []regionInfo, fds []int) (m *memory, err error) {
	m = &memory{}
	defer func() {
		if err != nil {
			m.unmap()
			m = nil
		}
	}()
	all := make([]virtio.Region, len(regions))
	for i, r := range regions {
		data, err := m.mapRegion(r, fds[i])
		if err != nil {
			return m, fmt.Errorf("region %d: %w", i, err)
		}
		all[i] = virtio.Region{Guest: r.guest, User: r.user, Data: data}
	}
	m.table, err = virtio.NewMemory(all)
	return m, err
}

// mapRegion maps a region of file fd and returns the region's bytes. The mapping is aligned to the file's block
// size at both ends, which on hugetlbfs is the huge page size.
func (m *memory) mapRegion(r regionInfo, fd int) ([]byte, error) {
	block, err := blockOf(fd, r)
	if err != nil {
		return nil, err
	}
	start := r.offset &^ (block - 1)
	length := (r.offset + r.size - start + block - 1) &^ (block - 1)
	if length > math.MaxInt {
		return nil, fmt.Errorf("a 32-bit process cannot map %d bytes", length)
	}
	data, err := unix.Mmap(fd, int64(start), int(length),
		unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("mmap: %w", err)
	}
	m.maps = append(m.maps, data)
	return data[r.offset-start:][:r.size:r.size], nil
}

// maxRegion limits a region's size and file offset. It is a quarter of the 47-bit address space of an amd64
// process with four-level page tables.
const maxRegion = 1 << 45

// blockOf checks that file fd contains region r, and returns the file's block size, a power of two of at least one
// page. It accepts only memory-backed file systems. On any other, a page fault could wait for a disk, a server or,
// with FUSE, the front end itself.
func blockOf(fd int, r regionInfo) (uint64, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return 0, fmt.Errorf("fstatfs: %w", err)
	}
	if t := uint32(fs.Type); t != unix.TMPFS_MAGIC && t != unix.HUGETLBFS_MAGIC {
		return 0, fmt.Errorf("its file system has type %#x, neither tmpfs nor hugetlbfs: share the guest's memory by memfd", t)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return 0, fmt.Errorf("fstat: %w", err)
	}
	if r.size == 0 || r.size > maxRegion || r.offset > maxRegion {
		return 0, fmt.Errorf("size %#x, offset %#x: the region is empty or exceeds %#x",
			r.size, r.offset, uint64(maxRegion))
	}
	if end := r.offset + r.size; st.Size < 0 || end > uint64(st.Size) {
		return 0, fmt.Errorf("it ends at %#x, beyond the end of its file at %#x", end, st.Size)
	}
	block := uint64(st.Blksize)
	if page := uint64(os.Getpagesize()); block < page || block&(block-1) != 0 {
		block = page
	}
	return block, nil
}

// unmap unmaps the memory, which must no longer be in use. m may be nil.
func (m *memory) unmap() {
	if m == nil {
		return
	}
	for _, data := range m.maps {
		unix.Munmap(data)
	}
	m.maps = nil
}

// A memoryFault reports an access to guest memory whose file the front end has truncated.
type memoryFault struct{ address uintptr }

func (f *memoryFault) Error() string {
	return "guest memory is no longer accessible: its file was truncated"
}

// recoverFault turns a page fault in guest memory into *err, and lets any other panic continue. Code that accesses
// guest memory must defer it and turn on debug.SetPanicOnFault.
func (m *memory) recoverFault(err *error) {
	p := recover()
	if p == nil {
		return
	}
	if fault, ok := p.(interface {
		runtime.Error
		Addr() uintptr
	}); ok && m.has(fault.Addr()) {
		*err = &memoryFault{fault.Addr()}
		return
	}
	panic(p)
}

// has reports whether address, in this process's address space, lies in the mapped guest memory.
func (m *memory) has(address uintptr) bool {
	for _, data := range m.maps {
		start := uintptr(unsafe.Pointer(unsafe.SliceData(data)))
		if address-start < uintptr(len(data)) {
			return true
		}
	}
	return false
}

// newQueue calls virtio.NewQueue, which reads guest memory, with protection against page faults.
func (m *memory) newQueue(c virtio.QueueConfig) (q *virtio.Queue, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer m.recoverFault(&err)
	return virtio.NewQueue(m.table, c)
}
