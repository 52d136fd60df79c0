package pcap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// liveBuffer is the requested size of the socket's receive buffer, in bytes. The kernel doubles it, which is
	// enough for about 40,000 small packets.
	liveBuffer = 16 << 20
	// idleMillis is how long Next waits for a packet before it checks for cancellation.
	idleMillis = 200
	// cookedHeader is the length of a Linux cooked v2 (SLL2) header, in bytes.
	cookedHeader = 20
)

// Socket filters, as in the kernel's Documentation/networking/filter.rst.
const (
	// The kernel calls these two offsets SKF_AD_PKTTYPE and SKF_AD_HATYPE.
	packetType   = 0xfffff000 + 4
	hardwareType = 0xfffff000 + 28
	loadWord     = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	jumpEqual    = unix.BPF_JMP | unix.BPF_JEQ
)

var (
	dropAll = []unix.SockFilter{{Code: unix.BPF_RET}}
	// dropLoopbackCopies drops outgoing packets on a loopback interface, because they are also captured as
	// incoming.
	dropLoopbackCopies = []unix.SockFilter{
		{Code: loadWord, K: hardwareType},
		{Code: jumpEqual, K: unix.ARPHRD_LOOPBACK, Jf: 3},
		{Code: loadWord, K: packetType},
		{Code: jumpEqual, K: unix.PACKET_OUTGOING, Jf: 1},
		{Code: unix.BPF_RET},
		{Code: unix.BPF_RET, K: snapLimit},
	}
)

// A socket is a packet socket, packet(7).
type socket struct {
	fd             int
	mtu            int // 0 for all interfaces
	ended          func() error
	frame, control []byte // owned
}

// Listen captures both directions of the named interface in promiscuous mode, until ctx ends. The name "any"
// selects all interfaces. Listen sends nothing. Without CAP_NET_RAW, the error is an fs.ErrPermission.
func Listen(ctx context.Context, name string) (*Live, error) {
	iface, err := findInterface(name)
	if err != nil {
		return nil, err
	}

	// With protocol 0, the socket receives nothing until it is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("opening a packet socket: %w", err)
	}

	l := &Live{from: time.Now().UTC(), socket: socket{
		fd: fd, mtu: iface.MTU, ended: ctx.Err, frame: make([]byte, recordLimit), control: make([]byte, 64),
	}}
	if err := l.bind(iface.Index); err != nil {
		l.Close()
		return nil, fmt.Errorf("configuring a packet socket: %w", err)
	}
	return l, nil
}

// findInterface returns the named interface, or the zero Interface for "any".
func findInterface(name string) (net.Interface, error) {
	all, err := net.Interfaces()
	if err != nil || name == "any" {
		return net.Interface{}, err
	}

	names := []string{"any"}
	for _, i := range all {
		switch up := i.Flags&net.FlagUp != 0; {
		case i.Name == name && up:
			return i, nil
		case i.Name == name:
			return i, errors.New("the interface is down")
		case up:
			names = append(names, i.Name)
		}
	}
	return net.Interface{}, fmt.Errorf("no such interface; expected one of %s", strings.Join(names, ", "))
}

func (s *socket) bind(index int) error {
	err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, liveBuffer)
	if err != nil { // Without CAP_NET_ADMIN, net.core.rmem_max limits the size.
		err = unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, liveBuffer)
	}

	if err == nil && index != 0 { // A mirror port needs promiscuous mode, which ends when the socket is closed.
		err = unix.SetsockoptPacketMreq(s.fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{
			Ifindex: int32(index),
			Type:    unix.PACKET_MR_PROMISC,
		})
	}

	return errors.Join(err, s.filter(dropLoopbackCopies),
		unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.Bind(s.fd, &unix.SockaddrLinklayer{
			Ifindex:  index,
			Protocol: binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}),
		}))
}

func (s *socket) filter(program []unix.SockFilter) error {
	return unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{
		Len:    uint16(len(program)),
		Filter: &program[0],
	})
}

// Next waits for the next record. After the context ends, it returns the packets that the kernel has already
// queued, and then io.EOF. It keeps waiting while the interface is down, and returns an error if the interface is
// removed.
func (l *Live) Next() (Packet, error) {
	for {
		if l.to.IsZero() && l.ended() != nil {
			l.to = time.Now().UTC()
			// New packets are dropped from now on, so that the queue empties even on a busy interface.
			if err := l.filter(dropAll); err != nil {
				return Packet{}, fmt.Errorf("ending the capture: %w", err)
			}
		}

		// With MSG_TRUNC, n is the packet's full length even if the buffer is shorter.
		n, control, _, from, err := unix.Recvmsg(l.fd, l.frame[cookedHeader:], l.control, unix.MSG_TRUNC)
		switch link, ok := from.(*unix.SockaddrLinklayer); {
		case err == nil && ok:
			return l.record(link, n, timestamp(l.control[:control])), nil
		case err == unix.EAGAIN && !l.to.IsZero():
			return Packet{}, io.EOF
		case err == unix.EAGAIN:
			err = l.wait()
		}
		if err != nil && err != unix.EINTR && err != unix.ENETDOWN {
			l.to = time.Now().UTC()
			return Packet{}, fmt.Errorf("capture stopped after packet %d: %w", l.records, err)
		}
	}
}

// wait waits up to idleMillis for a packet. It returns an error if the interface was removed.
func (l *Live) wait() error {
	if l.Idle != nil {
		l.Idle()
	}

	if n, err := unix.Poll([]unix.PollFd{{Fd: int32(l.fd), Events: unix.POLLIN}}, idleMillis); n != 0 {
		return err
	}

	// The kernel sets the socket's interface index to -1 when it removes the interface.
	at, err := unix.Getsockname(l.fd)
	if link, ok := at.(*unix.SockaddrLinklayer); ok && link.Ifindex < 0 {
		return errors.New("the interface was removed")
	}
	return err
}

// record builds a Packet from the n received bytes, by giving them a Linux cooked v2 header.
func (l *Live) record(from *unix.SockaddrLinklayer, n int, at time.Time) Packet {
	frame := l.frame[:min(cookedHeader+n, len(l.frame))]
	binary.NativeEndian.PutUint16(frame, from.Protocol) // Protocol is already in network byte order.
	binary.BigEndian.PutUint32(frame[4:], uint32(from.Ifindex))
	binary.BigEndian.PutUint16(frame[8:], from.Hatype)
	frame[10] = from.Pkttype

	l.records++
	p := Packet{Number: l.records, Time: at, WireLen: int64(cookedHeader + n)}
	p.Data, p.Skip = extractIP(LinkSLL2, frame, p.WireLen)
	copy(p.Tap[:], tapOf(LinkSLL2, frame))
	if l.mtu > 0 && len(p.Data) > l.mtu {
		l.stats.Joined++
	}
	return p
}

// timestamp returns when the kernel received a packet, which may be long before it is read.
func timestamp(control []byte) time.Time {
	// The timestamp is the only control message that was requested.
	if at := unix.CmsgLen(0); len(control) >= at+int(unsafe.Sizeof(unix.Timespec{})) {
		return time.Unix((*unix.Timespec)(unsafe.Pointer(&control[at])).Unix()).UTC()
	}
	return time.Now().UTC()
}

// Stats returns the counts so far.
func (l *Live) Stats() LiveStats {
	if s, err := unix.GetsockoptTpacketStats(l.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err == nil {
		l.stats.Dropped += uint64(s.Drops) // Reading the statistics resets them.
	}
	return l.stats
}

// Close closes the socket. Nothing may be called after it.
func (l *Live) Close() error { return unix.Close(l.fd) }
