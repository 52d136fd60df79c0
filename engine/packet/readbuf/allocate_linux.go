package readbuf

import "golang.org/x/sys/unix"

// allocate maps n bytes, or takes them from the heap if the kernel refuses.
func allocate(n int) (memory []byte, free func()) {
	memory, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return make([]byte, n), func() {}
	}
	// Huge pages would make the untouched bytes resident. The call fails if the kernel has none.
	_ = unix.Madvise(memory, unix.MADV_NOHUGEPAGE)
	return memory, func() { _ = unix.Munmap(memory) }
}
