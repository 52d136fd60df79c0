// Package netstack is where packets come from and go to at a gateway: the TUN
// device, and a TCP/IP stack of the gateway's own for what is addressed to it.
//
//	             hosts                                     brokers, clients
//	               |                                              |
//	        the kernel's routing                           ordinary sockets
//	               |                                              |
//	+--------------+-------------+              +-----------------+----------------+
//	| TUN   Read       Write     |              | Stack  Forward, Terminate, ping  |
//	|  split what the            |              |   Read            Write, Input   |
//	|  kernel coalesced   exact  |              |  what it emits    what is for it |
//	+------+--------------^------+              +-----+-----------------^----------+
//	       v              |                           v                 |
//	                       the engine: batches of IP packets
//
// Both are a Port of the engine: packets are read and written in batches, each packet
// whole, starting with its IP header. Who writes faster than the other side takes, waits;
// a Stack drops only answers to stray packets for want of room (see endpoint.go).
//
// # TUN
//
// [OpenTUN] creates a TUN interface with its addresses and routes. The implementation is in
// internal/tun, and ICMP errors and resets are built in internal/packet.
//
// # Stack
//
// [NewStack] makes one gVisor stack with one interface. It answers pings to its
// own addresses. [Stack.Forward] listens on the host and carries connections into
// the stack, [Stack.Terminate] takes connections that come out of the tunnel for
// any address inside its prefixes and carries them to a server with ordinary
// sockets. Both keep end of file, reset and backpressure as they were. This is
// how a gateway works without root. A [TLSFront] is the TLS server of an address on
// the way to a plain one. All connections share StackConfig.Memory: budget.go has the rule,
// account.go what one of them is charged.
//
// # Limits
//
// TUN is for Linux only, and the slim build has no Stack. A persistent TUN device made beforehand is
// not taken over. Forward listens on tcp: and unix: by itself, on anything else by
// ForwardConfig.Listen. Terminate does not answer pings for the addresses that it stands
// in for.
package netstack

import "sheaf/netstack/internal/packet"

// MaxPacket is the greatest length of an IP packet, in bytes: each buffer given
// to a Read has room for it.
const MaxPacket = packet.MaxSize

// DefaultMTU is the MTU in bytes where the configuration names none. It does not
// depend on the path between the gateways, since lanes are streams.
const DefaultMTU = packet.DefaultMTU
