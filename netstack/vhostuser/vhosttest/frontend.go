//go:build linux

// Package vhosttest emulates a vhost-user front end and its guest, to test and benchmark back ends without a
// virtual machine. It uses a real socket, shared memory and eventfds. It sends the same messages as QEMU in the
// same order, and tests can also send arbitrary ones.
package vhosttest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"sheaf/netstack/virtio/virtiotest"
)

// These are the request numbers of the vhost-user protocol (enum VhostUserRequest in QEMU).
const (
	GetFeatures         = 1
	SetFeatures         = 2
	SetOwner            = 3
	ResetOwner          = 4
	SetMemTable         = 5
	SetLogBase          = 6
	SetVringNum         = 8
	SetVringAddr        = 9
	SetVringBase        = 10
	GetVringBase        = 11
	SetVringKick        = 12
	SetVringCall        = 13
	SetVringErr         = 14
	GetProtocolFeatures = 15
	SetProtocolFeatures = 16
	GetQueueNum         = 17
	SetVringEnable      = 18
	NetSetMTU           = 20
	GetConfig           = 24
	SetConfig           = 25
)

// These are feature bits and message flags.
const (
	FeatureProtocol  = 1 << 30 // VHOST_USER_F_PROTOCOL_FEATURES
	ProtocolReplyAck = 1 << 3
	ProtocolMTU      = 1 << 4
	ProtocolConfig   = 1 << 9
	Version          = 1
	FlagReply        = 1 << 2
	FlagNeedReply    = 1 << 3
	NoFD             = 1 << 8 // set in a ring number if no eventfd is attached
)

// A FrontEnd is a connection to a back end. Its methods are safe for concurrent use.
type FrontEnd struct {
	conn    *net.UnixConn
	mu      sync.Mutex  // held from sending a message until its reply arrives
	replies chan []byte // whole messages, including headers; closed when the connection ends
	ended   chan struct{}
}

// maxPendingReplies is how many unread replies are buffered.
const maxPendingReplies = 16

// Dial connects to a back end that listens.
func Dial(path string) (*FrontEnd, error) {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return nil, err
	}
	return newFrontEnd(c), nil
}

func newFrontEnd(c *net.UnixConn) *FrontEnd {
	f := &FrontEnd{conn: c, replies: make(chan []byte, maxPendingReplies), ended: make(chan struct{})}
	go f.read()
	return f
}

// read receives replies until the connection ends.
func (f *FrontEnd) read() {
	defer close(f.ended)
	defer close(f.replies)
	for {
		b := make([]byte, 12)
		if _, err := io.ReadFull(f.conn, b); err != nil {
			return
		}
		b = append(b, make([]byte, binary.LittleEndian.Uint32(b[8:]))...)
		if _, err := io.ReadFull(f.conn, b[12:]); err != nil {
			return
		}
		select {
		case f.replies <- b:
		default: // Drop it. The unexpected replies in the buffer already make the next Call fail.
		}
	}
}

// Close ends the connection.
func (f *FrontEnd) Close() error { return f.conn.Close() }

// Raw sends bytes and file descriptors as they are.
func (f *FrontEnd) Raw(b []byte, fds ...int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.raw(b, fds...)
}

func (f *FrontEnd) raw(b []byte, fds ...int) error {
	var oob []byte
	if len(fds) > 0 {
		oob = unix.UnixRights(fds...)
	}
	_, _, err := f.conn.WriteMsgUnix(b, oob, nil)
	return err
}

// Message encodes a message with protocol version 1.
func Message(request, flags uint32, payload []byte) []byte {
	b := binary.LittleEndian.AppendUint32(nil, request)
	b = binary.LittleEndian.AppendUint32(b, flags|Version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(payload)))
	return append(b, payload...)
}

// Send sends a message that has no reply.
func (f *FrontEnd) Send(request uint32, payload []byte, fds ...int) error {
	return f.Raw(Message(request, 0, payload), fds...)
}

// Call sends a message and returns its reply.
func (f *FrontEnd) Call(request, flags uint32, payload []byte, fds ...int) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.raw(Message(request, flags, payload), fds...); err != nil {
		return nil, err
	}
	b, ok := <-f.replies
	if !ok {
		return nil, fmt.Errorf("vhosttest: the connection has ended, without a reply to message %d", request)
	}
	if r, fl := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:]); r != request ||
		fl != Version|FlagReply {
		return nil, fmt.Errorf("vhosttest: message %d, flags %#x, as reply to %d", r, fl, request)
	}
	return b[12:], nil
}

// Get sends a request without payload and returns its 64-bit reply.
func (f *FrontEnd) Get(request uint32) (uint64, error) {
	reply, err := f.Call(request, 0, nil)
	if err != nil {
		return 0, err
	}
	if len(reply) != 8 {
		return 0, fmt.Errorf("vhosttest: a reply of %d bytes to message %d", len(reply), request)
	}
	return binary.LittleEndian.Uint64(reply), nil
}

// Acknowledged sends a message with FlagNeedReply. It returns a *RefusedError if the back end reports failure.
func (f *FrontEnd) Acknowledged(request uint32, payload []byte, fds ...int) error {
	reply, err := f.Call(request, FlagNeedReply, payload, fds...)
	if err != nil {
		return err
	}
	if len(reply) != 8 {
		return fmt.Errorf("vhosttest: an acknowledgement of %d bytes to message %d", len(reply), request)
	}
	if n := binary.LittleEndian.Uint64(reply); n != 0 {
		return &RefusedError{request, n}
	}
	return nil
}

// A RefusedError reports a negative acknowledgement.
type RefusedError struct {
	Request uint32
	Result  uint64
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("vhosttest: message %d has the result %d", e.Request, e.Result)
}

// Gone waits until the connection has ended. It returns an error if an unexpected reply is left over.
func (f *FrontEnd) Gone() error {
	<-f.ended
	if b, ok := <-f.replies; ok {
		return fmt.Errorf("vhosttest: a reply that nobody asked for: %x", b)
	}
	return nil
}

// Negotiate performs QEMU's handshake with a new back end, and accepts those of the protocol features that are
// offered. It fails if any of the virtio features is not offered.
func (f *FrontEnd) Negotiate(features, protocol uint64) error {
	offered, err := f.Get(GetFeatures)
	if err != nil {
		return err
	}
	if missing := (features | FeatureProtocol) &^ offered; missing != 0 {
		return fmt.Errorf("vhosttest: features %#x are not offered", missing)
	}
	have, err := f.Get(GetProtocolFeatures)
	if err != nil {
		return err
	}
	return errors.Join(f.Send(SetProtocolFeatures, U64(have&protocol)), f.Send(SetOwner, nil))
}

// U64 encodes a payload of one 64-bit number.
func U64(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }

// State encodes a payload of a ring's index and a value.
func State(ring, n uint32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, ring), n)
}

// A Region is one entry of a memory table.
type Region struct{ Guest, Size, User, Offset uint64 }

// Table encodes the payload of SetMemTable.
func Table(regions ...Region) []byte {
	b := State(uint32(len(regions)), 0)
	for _, r := range regions {
		for _, v := range []uint64{r.Guest, r.Size, r.User, r.Offset} {
			b = binary.LittleEndian.AppendUint64(b, v)
		}
	}
	return b
}

// TableOf returns the SetMemTable payload for m, and the file descriptors to send with it.
func TableOf(m *virtiotest.Memory) (payload []byte, fds []int) {
	var regions []Region
	for i, r := range m.Regions() {
		regions = append(regions, Region{Guest: r.Guest, Size: uint64(len(r.Data)), User: r.User})
		fds = append(fds, int(m.Files()[i].Fd()))
	}
	return Table(regions...), fds
}

// Address encodes the payload of SetVringAddr for ring r in memory m.
func Address(number uint32, m *virtiotest.Memory, r virtiotest.Ring) []byte {
	b := State(number, 0)
	for _, guest := range []uint64{r.Config.Desc, r.Config.Used, r.Config.Avail} {
		b = binary.LittleEndian.AppendUint64(b, user(m, guest))
	}
	return binary.LittleEndian.AppendUint64(b, 0)
}

// user translates a guest physical address to the hypervisor's address space.
func user(m *virtiotest.Memory, guest uint64) uint64 {
	for _, r := range m.Regions() {
		if offset := guest - r.Guest; offset < uint64(len(r.Data)) {
			return r.User + offset
		}
	}
	return 0
}

var one = [8]byte{1}

// An Eventfd is one end of an eventfd that is shared with a back end.
type Eventfd struct {
	file *os.File
	buf  [8]byte
}

// NewEventfd creates a non-blocking eventfd.
func NewEventfd() (*Eventfd, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, err
	}
	return &Eventfd{file: os.NewFile(uintptr(fd), "eventfd")}, nil
}

// FD returns the file descriptor, which is valid until Close.
func (e *Eventfd) FD() (fd int) {
	raw, err := e.file.SyscallConn()
	if err != nil {
		return -1
	}
	raw.Control(func(f uintptr) { fd = int(f) })
	return fd
}

// Signal increments the counter.
func (e *Eventfd) Signal() {
	e.file.Write(one[:])
}

// Wait blocks until the eventfd is signalled, and resets it. It returns os.ErrClosed after Close.
func (e *Eventfd) Wait() error {
	_, err := e.file.Read(e.buf[:])
	return err
}

// Close closes the eventfd and unblocks Wait.
func (e *Eventfd) Close() error { return e.file.Close() }
