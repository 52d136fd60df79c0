package virtio

import (
	"sync/atomic"
	"unsafe"
)

// These functions access ring fields that the driver uses concurrently. sync/atomic is sequentially consistent,
// which provides the memory barriers that virtio 1.2 sections 2.7.7 to 2.7.14 require. It has no 16-bit
// operations, so a 16-bit field, which may be only 2-byte aligned, is accessed through the aligned 32-bit word
// that contains it.

// word returns the aligned word that contains b[offset:offset+2], and the field's bit position in it.
func word(b []byte, offset int) (w *uint32, shift uint) {
	p := unsafe.Pointer(&b[offset])
	odd := uintptr(p) & 3
	return (*uint32)(unsafe.Add(p, -int(odd))), uint(odd) * 8
}

// load16 loads b[offset:offset+2].
func load16(b []byte, offset int) uint16 {
	w, shift := word(b, offset)
	return uint16(atomic.LoadUint32(w) >> shift)
}

// store16 stores b[offset:offset+2] without disturbing concurrent writes to the other half of the word. A reader
// may briefly see the field as 0.
func store16(b []byte, offset int, v uint16) {
	w, shift := word(b, offset)
	atomic.AndUint32(w, ^(uint32(0xffff) << shift))
	atomic.OrUint32(w, uint32(v)<<shift)
}

// load64 loads the first 8 bytes of b, which must be aligned.
func load64(b []byte) uint64 {
	_ = b[7]
	return atomic.LoadUint64((*uint64)(unsafe.Pointer(&b[0])))
}

// load32 and store32 access the first 4 bytes of b, which must be aligned.
func load32(b []byte) uint32 {
	_ = b[3]
	return atomic.LoadUint32((*uint32)(unsafe.Pointer(&b[0])))
}

func store32(b []byte, v uint32) {
	_ = b[3]
	atomic.StoreUint32((*uint32)(unsafe.Pointer(&b[0])), v)
}
