package socket

import (
	"encoding/binary"
	"net"
	"net/netip"
	"strconv"

	"golang.org/x/sys/unix"
)

// A sockaddr is the kernel's form of an address (ip(7) and ipv6(7)).
//
//	IPv4: family (2) | port (2) | address (4)
//	IPv6: family (2) | port (2) | flow label (4) | address (16) | interface index (4)
type sockaddr [unix.SizeofSockaddrInet6]byte

// newSockaddr converts an address without a zone, for an IPv6 or an IPv4 socket.
func newSockaddr(a netip.AddrPort, ipv6 bool) (s sockaddr) {
	binary.BigEndian.PutUint16(s[2:], a.Port())
	if ipv6 {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET6)
		*(*[16]byte)(s[8:]) = a.Addr().As16()
	} else {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET)
		*(*[4]byte)(s[4:]) = a.Addr().As4()
	}
	return s
}

// udpAddr converts an address that the socket fd has received.
func (s *sockaddr) udpAddr(fd uintptr) *net.UDPAddr {
	ip := netip.AddrFrom4([4]byte(s[4:]))
	if binary.NativeEndian.Uint16(s[:]) == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(s[8:])).WithZone(zone(fd, binary.NativeEndian.Uint32(s[24:])))
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, binary.BigEndian.Uint16(s[2:])))
}

// zone returns the name of an interface, as package net does, or its index if it has gone.
func zone(fd uintptr, index uint32) string {
	if index == 0 {
		return ""
	}
	request, _ := unix.NewIfreq("") // It fails only for a long name.
	request.SetUint32(index)
	if unix.IoctlIfreq(int(fd), unix.SIOCGIFNAME, request) != nil {
		return strconv.FormatUint(uint64(index), 10)
	}
	return request.Name()
}
