//go:build linux

package tun

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A routeSocket changes and lists routes and rules (rtnetlink(7)). Package netlink allocates 64 kB for each
// reply and hides the port ID that identifies a socket's changes, which both matter with thousands
// of routes. A routeSocket is not safe for concurrent use.
type routeSocket struct {
	fd     int
	port   uint32
	seq    uint32
	buffer []byte
}

// maxDatagram is the most that the kernel puts into one datagram of a dump.
const maxDatagram = 32 << 10

// openRouteSocket opens a socket in the calling thread's network namespace. A socket that joins multicast groups
// may be used only with pending, not for requests.
func openRouteSocket(groups ...uint) (*routeSocket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}

	local := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range groups {
		local.Groups |= 1 << (group - 1)
	}

	var bound unix.Sockaddr
	if err = unix.Bind(fd, local); err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("netlink: %w", err)
	}

	return &routeSocket{fd: fd, port: bound.(*unix.SockaddrNetlink).Pid, buffer: make([]byte, maxDatagram)}, nil
}

// close closes the socket, which may be nil. Later calls fail with EBADF.
func (s *routeSocket) close() {
	if s != nil {
		unix.Close(s.fd)
		s.fd = -1
	}
}

// hideFrom stops the kernel from announcing this socket's changes to a subscribed socket.
func (s *routeSocket) hideFrom(subscriber int) {
	const portOffset = 12 // This is nlmsg_pid. BPF loads it in network byte order.
	port := binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, s.port))
	program := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: portOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: port, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: maxDatagram},
	}

	// Without the filter, the subscriber only does unnecessary work.
	_ = unix.SetsockoptSockFprog(subscriber, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{
		Len:    uint16(len(program)),
		Filter: &program[0],
	})
}

// add adds a route. With NLM_F_EXCL it fails if the prefix has a route with the same metric.
// Without flags, an IPv4 route goes before such routes.
func (s *routeSocket) add(r route, flags uint16) error {
	return s.request(unix.RTM_NEWROUTE, unix.NLM_F_ACK|unix.NLM_F_CREATE|flags, r.message(), nil)
}

// remove deletes a route, unless it is already gone.
func (s *routeSocket) remove(r route) error {
	if err := s.request(unix.RTM_DELROUTE, unix.NLM_F_ACK, r.message(), nil); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

// listAttempts limits the retries of a dump that a concurrent change has interrupted.
const listAttempts = 8

// list returns the IP routes of all tables. Those of one prefix are in order of precedence.
func (s *routeSocket) list() ([]route, error) {
	routes, err := dump(s, unix.RTM_GETROUTE, unix.SizeofRtMsg, parseRoute)
	if err != nil {
		return nil, fmt.Errorf("listing the host's routes: %w", err)
	}
	return routes, nil
}

// dump asks for all entries of one kind, and returns those that parse accepts.
func dump[T any](s *routeSocket, kind uint16, headerSize int, parse func([]byte) (T, bool)) (all []T, err error) {
	for range listAttempts {
		all = all[:0]
		err = s.request(kind, unix.NLM_F_DUMP, make([]byte, headerSize), func(m []byte) {
			if entry, ok := parse(m); ok {
				all = append(all, entry)
			}
		})
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

// request sends a message and waits for its result. It passes each reply message to the function each, which
// borrows it for the call.
func (s *routeSocket) request(kind, flags uint16, body []byte, each func([]byte)) (result error) {
	s.seq++
	b := binary.NativeEndian.AppendUint32(s.buffer[:0], uint32(unix.SizeofNlMsghdr+len(body)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, unix.NLM_F_REQUEST|flags)
	b = binary.NativeEndian.AppendUint32(b, s.seq)
	b = binary.NativeEndian.AppendUint32(b, s.port)
	if err := s.send(append(b, body...)); err != nil {
		return err
	}

	for {
		messages, err := s.receive(0)
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Seq != s.seq { // The message is left over from an earlier request.
				continue
			}
			if m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 {
				result = netlink.ErrDumpInterrupted
			}

			switch {
			case m.Header.Type != unix.NLMSG_DONE && m.Header.Type != unix.NLMSG_ERROR:
				each(m.Data)
			case uint32Of(m.Data) != 0: // Both final messages start with a negated errno, or zero for success.
				return unix.Errno(-int32(uint32Of(m.Data)))
			default:
				return result
			}
		}
	}
}

// pending passes the queued notifications to the function each, which borrows them, and does not block. It reports
// false if any were lost.
func (s *routeSocket) pending(each func(syscall.NetlinkMessage)) (complete bool) {
	for complete = true; ; {
		messages, err := s.receive(unix.MSG_DONTWAIT)
		if err == unix.ENOBUFS {
			complete = false
		} else if err != nil {
			return complete && err == unix.EAGAIN
		}
		for _, m := range messages {
			each(m)
		}
	}
}

// receive reads one datagram. The messages are borrowed until the socket is used again.
func (s *routeSocket) receive(flags int) ([]syscall.NetlinkMessage, error) {
	for {
		switch n, _, err := unix.Recvfrom(s.fd, s.buffer, flags); err {
		case nil:
			return syscall.ParseNetlinkMessage(s.buffer[:n])
		case unix.EINTR:
		default:
			return nil, err
		}
	}
}

// attributes yields the type and the value of each struct rtattr in b.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.SizeofRtAttr {
			n := int(binary.NativeEndian.Uint16(b))
			if n < unix.SizeofRtAttr || n > len(b) ||
				!yield(binary.NativeEndian.Uint16(b[2:]), b[unix.SizeofRtAttr:n]) {
				return
			}
			b = b[min(len(b), n+padding(n)):]
		}
	}
}

func appendAttribute(dst []byte, kind uint16, value []byte) []byte {
	dst = binary.NativeEndian.AppendUint16(dst, uint16(unix.SizeofRtAttr+len(value)))
	dst = binary.NativeEndian.AppendUint16(dst, kind)
	return append(append(dst, value...), make([]byte, padding(len(value)))...)
}

func appendUint32Attribute(dst []byte, kind uint16, value uint32) []byte {
	return appendAttribute(dst, kind, binary.NativeEndian.AppendUint32(nil, value))
}

func padding(n int) int { return -n & (unix.RTA_ALIGNTO - 1) }

// uint32Of returns the number that b starts with, or zero if b is too short.
func uint32Of(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}

// send writes a message, and repeats a write that a signal has interrupted.
func (s *routeSocket) send(message []byte) error {
	for {
		if _, err := unix.Write(s.fd, message); err != unix.EINTR {
			return err
		}
	}
}
