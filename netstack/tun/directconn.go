package tun

import "net/netip"

// A DirectConn is a TCP connection that a client has opened without steering.
//
// Only sheaf itself needs this.
type DirectConn struct {
	// Client is the address by which the host routes the connection's packets.
	Client netip.Addr
	// Source is the address and port with which those packets leave the host, after any NAT.
	Source, Server netip.AddrPort
	// Next and Acked are the sequence numbers that the server and the client expect.
	Next, Acked uint32
}
