//go:build linux

package netstack

import (
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"sheaf/netstack/governor"
)

// A tunReader takes all that waits in a device as one batch. wireguard's Read returns after
// one packet, and cannot be asked for another without waiting for it.
type tunReader struct {
	conn      syscall.RawConn
	try       func(fd uintptr) bool // drain: a method value made for each call would be allocated
	buffer    []byte                // of split; nil without offloads
	split     splitter              // what does not fit a batch begins the next
	moderator governor.Moderator
	unsplit   atomic.Uint64

	bufs  [][]byte // borrowed until read returns, like sizes
	sizes []int
	n     int // of bufs that are filled
	errno unix.Errno
}

func newTUNReader(conn syscall.RawConn, offload bool) *tunReader {
	r := &tunReader{conn: conn}
	if r.try = r.drain; offload {
		r.buffer = make([]byte, vnetHeader+MaxPacket)
	}
	return r
}

// read is [TUN.Read] with the system's errors.
func (r *tunReader) read(bufs [][]byte, sizes []int) (int, error) {
	r.bufs, r.sizes, r.n = bufs, sizes, 0
	if err := r.conn.Read(r.try); err != nil {
		return 0, err
	}
	if r.n == 0 { // an error behind packets comes again
		return 0, r.errno
	}
	r.moderator.Got(r.n)
	return r.n, nil
}

// drain reads until the batch is full or the device empty, and reports false to wait.
func (r *tunReader) drain(fd uintptr) bool {
	for r.n < len(r.bufs) {
		into := r.bufs[r.n]
		if r.split.more() {
			r.sizes[r.n] = r.split.next(into)
			r.n++
			continue
		}
		if r.buffer != nil {
			into = r.buffer
		}
		var size int
		switch size, r.errno = governor.Syscall(unix.SYS_READ, fd, unsafe.Pointer(&into[0]), len(into)); {
		case r.errno == unix.EAGAIN && r.n == 0:
			r.moderator.Gather()
			return false
		case r.errno != 0:
			return true
		case r.buffer == nil:
			r.sizes[r.n] = size
			r.n++
		case !r.split.load(into[:size]):
			r.unsplit.Add(1)
		}
	}
	return true
}

// A tunWriter gives a device packets that are joined with no other, through the governor.
type tunWriter struct {
	conn   syscall.RawConn
	try    func(fd uintptr) bool // once, as in a tunReader
	head   int                   // bytes of zeros before a packet: a virtio header that asks for nothing
	buffer []byte
	errno  unix.Errno
}

func newTUNWriter(conn syscall.RawConn, offload bool) *tunWriter {
	w := &tunWriter{conn: conn, buffer: make([]byte, vnetHeader)}
	if w.try = w.once; offload {
		w.head = vnetHeader
	}
	return w
}

// write writes a packet, which is borrowed for the call.
func (w *tunWriter) write(packet []byte) error {
	if w.head > 0 && len(packet) > MaxPacket {
		return unix.EMSGSIZE
	}
	w.buffer = append(w.buffer[:w.head], packet...)
	if err := w.conn.Write(w.try); err != nil || w.errno == 0 {
		return err
	}
	return w.errno
}

func (w *tunWriter) once(fd uintptr) bool {
	_, w.errno = governor.Syscall(unix.SYS_WRITE, fd, unsafe.Pointer(unsafe.SliceData(w.buffer)), len(w.buffer))
	return w.errno != unix.EAGAIN
}
