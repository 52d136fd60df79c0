package socket

import (
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"
)

// isRouteError reports whether a write failed because the host's routes, interfaces or
// firewall do not pass the packet at present.
func isRouteError(err error) bool {
	for _, e := range []error{
		unix.ENETUNREACH, unix.EHOSTUNREACH, unix.ENETDOWN, unix.EADDRNOTAVAIL, unix.ENOBUFS, unix.EPERM,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// withoutTrafficClass removes the control message that marks a packet as ECN-capable, which
// is the last one that quic-go appends. With ECN every acknowledgement is 4 to 6 bytes
// longer (RFC 9000 section 13.4), and few slow links mark packets. quic-go sees that no
// marks arrive and turns ECN off.
func withoutTrafficClass(oob []byte) []byte {
	for rest := oob; len(rest) >= unix.SizeofCmsghdr; {
		h, _, next, err := unix.ParseOneSocketControlMessage(rest)
		if err != nil {
			break
		}
		if (h.Level == unix.IPPROTO_IP && h.Type == unix.IP_TOS) ||
			(h.Level == unix.IPPROTO_IPV6 && h.Type == unix.IPV6_TCLASS) {
			return oob[:len(oob)-len(rest)]
		}
		rest = next
	}
	return oob
}

// segmentSize returns the size of the packets into which the kernel will cut a write
// (UDP_SEGMENT in udp(7)), or 0.
func segmentSize(oob []byte) int {
	if data := udpControl(oob, unix.UDP_SEGMENT); len(data) >= 2 {
		return int(binary.NativeEndian.Uint16(data))
	}
	return 0
}

// groSize returns the size of the packets that the kernel has coalesced into
// one read (UDP_GRO in udp(7)), or 0.
func groSize(oob []byte) int {
	if data := udpControl(oob, unix.UDP_GRO); len(data) >= 4 {
		return int(binary.NativeEndian.Uint32(data))
	}
	return 0
}

// udpControl returns the data of UDP's control message of a type, or nil.
func udpControl(oob []byte, typ int32) []byte {
	for len(oob) >= unix.SizeofCmsghdr {
		h, data, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			break
		}
		if h.Level == unix.IPPROTO_UDP && h.Type == typ {
			return data
		}
		oob = rest
	}
	return nil
}
