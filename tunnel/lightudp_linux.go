package tunnel

import (
	"encoding/binary"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"unsafe"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"sheaf/netstack/governor"
)

// readsInTurn is after how many packets the reader yields the one thread to those whose queues
// it fills, which drop when they are full.
const readsInTurn = 8

// A lightUDP is a socket of the host that makes its system calls through the governor while
// the load is light: one call of package net would wake the runtime's monitor.
type lightUDP struct {
	hostUDP
	is4     bool // of the family AF_INET; else IPv4 addresses are mapped
	in, out msgCall
	reads   uint          // so far; under in's lock
	zone    net.Interface // of the last link-local sender; under in's lock
}

// governed returns the socket as a lightUDP.
func governed(udp hostUDP) (UDPConn, error) {
	raw, err := udp.SyscallConn()
	if err != nil {
		return nil, err
	}
	c := &lightUDP{hostUDP: udp, is4: len(udp.LocalAddr().(*net.UDPAddr).IP) == net.IPv4len}
	c.in = msgCall{name: "recvmsg", trap: unix.SYS_RECVMSG, wait: raw.Read, try: c.in.once}
	c.out = msgCall{name: "sendmsg", trap: unix.SYS_SENDMSG, wait: raw.Write, try: c.out.once}
	return c, nil
}

// ReadBatch implements UDPConn.
func (c *lightUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	if !governor.Light() || flags != 0 || len(ms) == 0 || len(ms[0].Buffers) != 1 {
		return c.hostUDP.ReadBatch(ms, flags)
	}
	if err := c.receive(&ms[0]); err != nil {
		return 0, err
	}
	return 1, nil
}

// WriteMsgUDP implements UDPConn.
func (c *lightUDP) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error) {
	if !governor.Light() || to == nil || to.Zone != "" || c.is4 && to.IP.To4() == nil {
		return c.hostUDP.WriteMsgUDP(b, oob, to)
	}
	if err := c.send(b, oob, to); err != nil {
		return 0, 0, err
	}
	return len(b), len(oob), nil
}

func (c *lightUDP) receive(m *ipv4.Message) error {
	in := &c.in
	in.Lock()
	defer in.Unlock()
	if c.reads++; c.reads%readsInTurn == 0 {
		runtime.Gosched()
	}
	if err := in.call(m.Buffers[0], m.OOB); err != nil {
		return &net.OpError{Op: "read", Net: "udp", Source: c.LocalAddr(), Err: err}
	}
	from := &net.UDPAddr{Port: int(binary.BigEndian.Uint16(in.address[2:]))}
	if c.is4 {
		from.IP = slices.Clone(in.address[4:8])
	} else {
		from.IP, from.Zone = slices.Clone(in.address[8:24]), c.zoneName(int(binary.NativeEndian.Uint32(in.address[24:])))
	}
	m.Addr, m.N, m.NN, m.Flags = from, in.n, int(in.header.Controllen), int(in.header.Flags)
	return nil
}

// zoneName returns what package net calls the zone with an index.
func (c *lightUDP) zoneName(index int) string {
	if index == 0 {
		return ""
	}
	if index != c.zone.Index {
		device, err := net.InterfaceByIndex(index)
		if err != nil {
			return strconv.Itoa(index)
		}
		c.zone = *device
	}
	return c.zone.Name
}

func (c *lightUDP) send(b, oob []byte, to *net.UDPAddr) error {
	out := &c.out
	out.Lock()
	defer out.Unlock()
	clear(out.address[:])
	binary.BigEndian.PutUint16(out.address[2:], uint16(to.Port))
	if c.is4 {
		binary.NativeEndian.PutUint16(out.address[:], unix.AF_INET)
		copy(out.address[4:], to.IP.To4())
	} else {
		binary.NativeEndian.PutUint16(out.address[:], unix.AF_INET6)
		copy(out.address[8:], to.IP.To16())
	}
	if err := out.call(b, oob); err != nil {
		return &net.OpError{Op: "write", Net: "udp", Source: c.LocalAddr(), Addr: to, Err: err}
	}
	return nil
}

// A msgCall is recvmsg(2) or sendmsg(2) with its arguments, which stay where they are, so
// that no call allocates.
type msgCall struct {
	name string
	trap uintptr
	wait func(func(fd uintptr) bool) error // RawConn's Read or Write
	try  func(fd uintptr) bool             // once

	sync.Mutex // of all below
	header     unix.Msghdr
	vector     unix.Iovec
	address    [unix.SizeofSockaddrInet6]byte // a sockaddr_in of ip(7), or a sockaddr_in6 of ipv6(7)
	n          int                            // bytes moved
	errno      unix.Errno
}

// call moves one datagram with its control messages, both borrowed for the call.
func (m *msgCall) call(b, oob []byte) error {
	m.vector.Base = unsafe.SliceData(b)
	m.vector.SetLen(len(b))
	m.header = unix.Msghdr{Name: &m.address[0], Namelen: uint32(len(m.address)), Iov: &m.vector, Iovlen: 1, Control: unsafe.SliceData(oob)}
	m.header.SetControllen(len(oob))
	if err := m.wait(m.try); err != nil || m.errno == 0 {
		return err
	}
	return os.NewSyscallError(m.name, m.errno)
}

func (m *msgCall) once(fd uintptr) bool {
	m.n, m.errno = governor.Syscall(m.trap, fd, unsafe.Pointer(&m.header), 0)
	return m.errno != unix.EAGAIN
}
