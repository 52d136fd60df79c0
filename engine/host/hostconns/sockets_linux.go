package hostconns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// These describe the messages of sock_diag(7). Package netlink would collect all sockets in a slice.
const (
	sizeofDiagRequest = 56
	sizeofDiagMessage = 72
	diagInfo          = 2 // INET_DIAG_INFO
	// socketTimeWait is how long a closed socket is kept (TCP_TIMEWAIT_LEN).
	socketTimeWait = time.Minute
)

// Sockets passes the connection of each socket in this network namespace to yield. A connection
// between two of its sockets appears twice. It needs no privileges.
func Sockets(yield func(Conn)) error {
	var listening [1 << 16]bool
	err := dumpSockets(unix.IPPROTO_TCP, 1<<unix.BPF_TCP_LISTEN, func(c Conn) { listening[c.Client.Port()] = true })
	if err != nil {
		return err
	}
	const states = 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_TIME_WAIT
	return dumpSockets(unix.IPPROTO_TCP, states, func(c Conn) {
		if listening[c.Client.Port()] && c.Handshake == Complete {
			c.Client, c.Server = c.Server, c.Client
		}
		c.Target = c.Server
		yield(c)
	})
}

// Accepted passes each socket of this network namespace that has the given local port to yield, also while the socket
// is closing. It needs no privileges.
func Accepted(port uint16, yield func(Socket)) error {
	const states = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK |
		1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSING | 1<<unix.BPF_TCP_TIME_WAIT
	return dumpSelected(selection{unix.IPPROTO_TCP, states, port}, parseAccepted, yield)
}

// connectedUDP passes the addresses of each connected UDP socket to yield. The kernel gives those TCP's state.
func connectedUDP(yield func(Conn)) error {
	return dumpSockets(unix.IPPROTO_UDP, 1<<unix.BPF_TCP_ESTABLISHED, yield)
}

// dumpSockets lists the sockets whose states are in a bit mask, as if they all belonged to clients.
func dumpSockets(protocol byte, states uint32, yield func(Conn)) error {
	return dumpSelected(selection{protocol: protocol, states: states}, parseSocket, yield)
}

// A selection says which sockets the kernel lists.
type selection struct {
	protocol byte
	states   uint32 // states is a bit mask.
	port     uint16 // port is the local port, or zero for any.
}

// dumpSelected lists the selected sockets of both IP versions.
func dumpSelected[T any](s selection, parse func([]byte) (T, bool), yield func(T)) error {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, sizeofDiagRequest)
		request[0] = family
		request[1] = s.protocol
		request[2] = 1 << (diagInfo - 1)
		binary.NativeEndian.PutUint32(request[4:], s.states)
		binary.BigEndian.PutUint16(request[8:], s.port)
		if _, err := dump(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, request, parse, yield); err != nil {
			return fmt.Errorf("listing the sockets: %w", err)
		}
	}
	return nil
}

// dump sends a netlink request, and parses each message of the answer. It returns the number of messages.
func dump[T any](protocol, kind int, request []byte, parse func([]byte) (T, bool), yield func(T)) (n int, err error) {
	r := nl.NewNetlinkRequest(kind, unix.NLM_F_DUMP)
	r.AddRawData(request)
	err = r.ExecuteIter(protocol, 0, func(message []byte) bool {
		n++
		if c, ok := parse(message); ok {
			yield(c)
		}
		return true
	})
	if errors.Is(err, nl.ErrDumpInterrupted) { // The table changes all the time, and most of it was seen.
		err = nil
	}
	return n, err
}

// parseSocket parses a struct inet_diag_msg with its attributes.
func parseSocket(b []byte) (c Conn, ok bool) {
	if len(b) < sizeofDiagMessage {
		return c, false
	}
	size := 16
	if b[0] == unix.AF_INET {
		size = 4
	}
	c.Client, c.Server = addrPort(b[8:8+size], b[4:6]), addrPort(b[24:24+size], b[6:8])
	if b[1] == unix.BPF_TCP_SYN_SENT { // The kernel repeats a SYN at most once a second.
		c.Handshake = Unanswered
		c.Idle = time.Duration(b[3]) * time.Second
		return c, true
	}
	milliseconds := func(b []byte) time.Duration {
		return time.Duration(binary.NativeEndian.Uint32(b)) * time.Millisecond
	}
	if b[1] == unix.BPF_TCP_TIME_WAIT {
		c.Closed = true
		c.Idle = max(0, socketTimeWait-milliseconds(b[52:]))
	}
	// Data that is sent proves nothing, because the other end may be gone.
	const lastReceived = unsafe.Offsetof(unix.TCPInfo{}.Last_data_recv)
	if info := attribute(b[sizeofDiagMessage:], diagInfo); len(info) >= int(lastReceived)+4 {
		c.Idle = milliseconds(info[lastReceived:])
	}
	return c, true
}

// parseAccepted is like parseSocket for a server's socket.
func parseAccepted(b []byte) (s Socket, ok bool) {
	c, ok := parseSocket(b)
	if !ok {
		return s, false
	}
	s = Socket{Client: c.Server, Server: c.Client, Idle: c.Idle}

	const dataSegments = unsafe.Offsetof(unix.TCPInfo{}.Data_segs_in) // Linux has it since 4.6.
	info := attribute(b[sizeofDiagMessage:], diagInfo)
	isCounted := len(info) >= int(dataSegments)+4
	switch state := b[1]; {
	case isCounted && binary.NativeEndian.Uint32(info[dataSegments:]) > 0:
	case state == unix.BPF_TCP_FIN_WAIT1, state == unix.BPF_TCP_FIN_WAIT2:
		s.Stage = ClosedByServer
	case state == unix.BPF_TCP_CLOSING, state == unix.BPF_TCP_TIME_WAIT:
		s.Stage = ClosedByBoth
	case isCounted:
		s.Stage = Unused
	}
	return s, true
}

// addrPort returns an invalid value unless both arguments have a valid length.
func addrPort(address, port []byte) netip.AddrPort {
	a, ok := netip.AddrFromSlice(address)
	if !ok || len(port) != 2 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(a.Unmap(), binary.BigEndian.Uint16(port))
}

// attribute returns the value of a netlink attribute, or nil. Each further type selects a nested attribute.
// The result is borrowed from b.
func attribute(b []byte, types ...uint16) []byte {
	for len(types) > 0 {
		if len(b) < unix.SizeofNlAttr {
			return nil
		}
		size := int(binary.NativeEndian.Uint16(b))
		kind := binary.NativeEndian.Uint16(b[2:]) & nl.NLA_TYPE_MASK
		switch {
		case size < unix.SizeofNlAttr || size > len(b):
			return nil
		case kind == types[0]:
			b = b[unix.SizeofNlAttr:size]
			types = types[1:]
		default:
			b = b[min(len(b), (size+3)&^3):]
		}
	}
	return b
}
