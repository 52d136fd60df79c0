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
	// liveBuffer is what the kernel is asked to keep for a reader that lags, in bytes. It
	// takes twice as much, for some 40,000 small packets.
	liveBuffer = 16 << 20
	// idleMillis is how long Next waits for a packet before it looks up.
	idleMillis = 200
	// cookedHeader is the length of LinkSLL2's, in bytes.
	cookedHeader = 20
)

// Socket filters, as in the kernel's Documentation/networking/filter.rst.
const (
	packetType, hardwareType = 0xfffff000 + 4, 0xfffff000 + 28 // SKF_AD_PKTTYPE, SKF_AD_HATYPE
	loadWord, jumpEqual      = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ
)

var (
	takeNone = []unix.SockFilter{{Code: unix.BPF_RET}}
	// takeOnce leaves out what goes out on a loopback interface, since that comes in too.
	takeOnce = []unix.SockFilter{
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

// Listen captures what passes the interface of a name, both ways and in promiscuous mode, or all
// interfaces for "any", until ctx ends. It sends nothing. Without CAP_NET_RAW the error is an
// fs.ErrPermission.
func Listen(ctx context.Context, name string) (*Live, error) {
	iface, err := findInterface(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // deaf until bound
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

// findInterface returns the one of a name, the zero one for "any".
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
	if err != nil { // without CAP_NET_ADMIN, as much as net.core.rmem_max allows
		err = unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, liveBuffer)
	}
	if err == nil && index != 0 { // for a mirror port; it ends with the socket
		err = unix.SetsockoptPacketMreq(s.fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_PROMISC})
	}
	return errors.Join(err, s.filter(takeOnce),
		unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.Bind(s.fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})}))
}

func (s *socket) filter(program []unix.SockFilter) error {
	return unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}

// Next waits for the next record. Once the context has ended it returns those that the kernel
// holds by then, and io.EOF. An interface that goes down is waited for; that it was removed is an error.
func (l *Live) Next() (Packet, error) {
	for {
		if l.to.IsZero() && l.ended() != nil {
			l.to = time.Now().UTC()
			if err := l.filter(takeNone); err != nil {
				return Packet{}, fmt.Errorf("ending the capture: %w", err)
			}
		}
		n, control, _, from, err := unix.Recvmsg(l.fd, l.frame[cookedHeader:], l.control, unix.MSG_TRUNC)
		switch link, ok := from.(*unix.SockaddrLinklayer); {
		case err == nil && ok:
			return l.record(link, n, stamp(l.control[:control])), nil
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

// wait waits a while for a packet.
func (l *Live) wait() error {
	if l.Idle != nil {
		l.Idle()
	}
	if n, err := unix.Poll([]unix.PollFd{{Fd: int32(l.fd), Events: unix.POLLIN}}, idleMillis); n != 0 {
		return err
	}
	at, err := unix.Getsockname(l.fd)
	if link, ok := at.(*unix.SockaddrLinklayer); ok && link.Ifindex < 0 {
		return errors.New("the interface was removed")
	}
	return err
}

// record makes one of the n bytes that were received, as a cooked capture has it.
func (l *Live) record(from *unix.SockaddrLinklayer, n int, at time.Time) Packet {
	frame := l.frame[:min(cookedHeader+n, len(l.frame))]
	binary.NativeEndian.PutUint16(frame, from.Protocol) // which is in network order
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

// stamp returns when the kernel had a packet, which may be long before it is read.
func stamp(control []byte) time.Time {
	if at := unix.CmsgLen(0); len(control) >= at+int(unsafe.Sizeof(unix.Timespec{})) { // no other message was asked for
		return time.Unix((*unix.Timespec)(unsafe.Pointer(&control[at])).Unix()).UTC()
	}
	return time.Now().UTC()
}

// Stats returns the counts so far.
func (l *Live) Stats() LiveStats {
	if s, err := unix.GetsockoptTpacketStats(l.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err == nil {
		l.stats.Dropped += uint64(s.Drops) // since it was last asked
	}
	return l.stats
}

// Close closes the socket. Nothing may be called after it.
func (l *Live) Close() error { return unix.Close(l.fd) }
