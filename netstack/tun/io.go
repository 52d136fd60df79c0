//go:build linux

package tun

import (
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/rawcall"
	"sheaf/internal/base/supersegment"
	"sheaf/netstack/internal/packet"
)

// A tunReader reads all queued packets as one batch. wireguard's Read returns one packet and
// has no non-blocking form.
type tunReader struct {
	conn    syscall.RawConn
	try     func(fd uintptr) bool // try caches drain, because creating a method value allocates.
	buffer  []byte                // buffer backs split. It is nil without offloads.
	split   splitter              // Packets that do not fit into one batch start the next.
	unsplit atomic.Uint64

	// These are the arguments of read, which are borrowed until it returns.
	bufs   [][]byte
	sizes  []int
	wanted func(supersegment.Packet) bool

	// These are its results.
	n     int // n counts the filled buffers.
	whole supersegment.Packet
	err   error
}

func newTUNReader(conn syscall.RawConn, offload bool) *tunReader {
	r := &tunReader{conn: conn}
	r.try = r.drain
	if offload {
		r.buffer = make([]byte, vnetHeader+packet.MaxSize)
	}
	return r
}

// read implements [Interface.ReadWhole], but returns the system's errors unwrapped. wanted may be nil.
func (r *tunReader) read(
	bufs [][]byte, sizes []int, wanted func(supersegment.Packet) bool,
) (n int, whole supersegment.Packet, err error) {
	r.bufs = bufs
	r.sizes = sizes
	r.wanted = wanted
	r.n = 0
	r.whole = supersegment.Packet{}

	if err := r.conn.Read(r.try); err != nil {
		return 0, whole, err
	}
	if r.n == 0 { // An error that follows packets is reported by the next read.
		return 0, r.whole, r.err
	}
	return r.n, r.whole, nil
}

// drain reads until the batch is full, a super-segment stays whole or the interface's queue is empty. It returns false
// if there was no packet, which makes the RawConn wait.
func (r *tunReader) drain(fd uintptr) bool {
	for r.n < len(r.bufs) {
		into := r.bufs[r.n]
		if r.split.more() {
			r.sizes[r.n] = r.split.next(into)
			r.n++
			continue
		}

		if r.buffer != nil { // With offloads, a read has a virtio header and may hold several packets.
			into = r.buffer
		}
		var size int
		size, r.err = rawcall.Read(fd, into)
		switch {
		case r.err == unix.EAGAIN && r.n == 0:
			rawcall.Waiting()
			return false
		case r.err != nil:
			return true
		case r.buffer == nil:
			r.sizes[r.n] = size
			r.n++
		case !r.split.load(into[:size]):
			r.unsplit.Add(1)
		case r.keepWhole():
			return true
		}
	}
	return true
}

// keepWhole reports whether the last read is a super-segment that stays whole.
func (r *tunReader) keepWhole() (isKept bool) {
	if r.wanted != nil {
		r.whole, isKept = r.split.takeWhole(r.wanted)
	}
	return isKept
}

// A tunWriter writes single packets and whole super-segments.
type tunWriter struct {
	conn   syscall.RawConn
	try    func(fd uintptr) bool // try caches the method value of once, which would otherwise allocate.
	first  func(fd uintptr)      // first calls once, with the signature that RawConn.Control needs.
	head   int                   // head is the length of the all-zero virtio header, if there is one.
	buffer []byte
	// vectors has the buffer and the payload of a super-segment while that is being written. It is otherwise zero.
	vectors [2]unix.Iovec
	err     error
}

func newTUNWriter(conn syscall.RawConn, offload bool) *tunWriter {
	w := &tunWriter{conn: conn, buffer: make([]byte, vnetHeader)}
	w.first = func(fd uintptr) { w.once(fd) }
	w.try = w.once
	if offload {
		w.head = vnetHeader
	}
	return w
}

// write writes a packet, which is borrowed for the call.
func (w *tunWriter) write(p []byte) error {
	if w.head > 0 && len(p) > packet.MaxSize {
		return unix.EMSGSIZE
	}
	w.buffer = append(w.buffer[:w.head], p...)
	clear(w.buffer[:w.head])
	return w.flush()
}

// writeWhole writes a plain super-segment, which is borrowed for the call. The kernel copies its payload directly.
func (w *tunWriter) writeWhole(p supersegment.Packet) error {
	w.buffer = appendOffloadHeaders(w.buffer[:0], p)
	for i, b := range [...][]byte{w.buffer, p.Payload()} {
		w.vectors[i].Base = unsafe.SliceData(b)
		w.vectors[i].SetLen(len(b))
	}

	defer clear(w.vectors[:])
	return w.flush()
}

func (w *tunWriter) flush() error {
	// The kernel routes the packet within the system call. Unlike Write, Control lets several
	// cores do that at once. Write is needed only to wait for room or to report a closed file.
	if err := w.conn.Control(w.first); err == nil && w.err != unix.EAGAIN {
		return w.err
	}
	if err := w.conn.Write(w.try); err != nil || w.err == nil {
		return err
	}
	return w.err
}

func (w *tunWriter) once(fd uintptr) bool {
	if w.vectors[0].Base == nil {
		_, w.err = rawcall.Write(fd, w.buffer)
	} else {
		_, w.err = rawcall.Syscall(unix.SYS_WRITEV, fd, unsafe.Pointer(&w.vectors), len(w.vectors))
	}
	return w.err != unix.EAGAIN
}
