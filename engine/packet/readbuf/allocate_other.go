//go:build !linux

package readbuf

// allocate takes n bytes from the heap.
func allocate(n int) (memory []byte, free func()) { return make([]byte, n), func() {} }
