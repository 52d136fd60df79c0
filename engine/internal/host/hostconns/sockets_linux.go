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

// connectedUDP passes the addresses of each connected UDP socket to yield. The kernel gives those TCP's state.
func connectedUDP(yield func(Conn)) error {
	return dumpSockets(unix.IPPROTO_UDP, 1<<unix.BPF_TCP_ESTABLISHED, yield)
}

// dumpSockets lists the sockets whose states are in a bit mask, as if they all belonged to clients.
func dumpSockets(protocol byte, states uint32, yield func(Conn)) error {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, sizeofDiagRequest)
		request[0] = family
		request[1] = protocol
		request[2] = 1 << (diagInfo - 1)
		binary.NativeEndian.PutUint32(request[4:], states)
		if _, err := dump(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, request, parseSocket, yield); err != nil {
			return fmt.Errorf("listing the sockets: %w", err)
		}
	}
	return nil
}

// dump sends a netlink request, and parses each message of the answer. It returns the number of messages.
func dump(protocol, kind int, request []byte, parse func([]byte) (Conn, bool), yield func(Conn)) (n int, err error) {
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
