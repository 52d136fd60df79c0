package packet

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/tcpsegment"
)

// AppendReset appends a TCP reset between two addresses of the same family. next must be the
// sequence number that the receiver expects, or it ignores the reset (RFC 5961 section 3.2).
func AppendReset(dst []byte, from, to netip.AddrPort, next uint32) []byte {
	return tcpsegment.Append(dst, from.Addr(), to.Addr(), &header.TCPFields{
		SrcPort:    from.Port(),
		DstPort:    to.Port(),
		SeqNum:     next,
		DataOffset: header.TCPMinimumSize,
		Flags:      header.TCPFlagRst,
	})
}
