// Package netstack connects a gateway to its local network, through a TUN interface or a userspace
// TCP/IP stack.
//
//	      hosts                       local clients and servers
//	        |                                     |
//	kernel routing table                 sockets of the host
//	        |                                     |
//	        |                           Forwarder, Terminator
//	        |                                     |  Stream
//	       TUN                                  Stack
//	        |                                     |
//	        +-------- batches of IP packets ------+
//	                           |
//	                        engine
//
// Both [TUN] and [Stack] implement engine.Port. They read and write batches of complete IP packets,
// and make a writer wait if the reader is slow.
//
// # TUN
//
// [OpenTUN] creates a TUN interface with its addresses and routes. Package [sheaf/netstack/tun] implements it.
//
// # Stack
//
// [NewStack] starts a gVisor stack, which lets a gateway run without privileges. [Stack.Forward]
// listens on the host and relays connections into the tunnel. [Stack.Terminate] accepts connections
// from the tunnel for any address in its prefixes, and relays them to servers. On the way, a
// [TLSFront] can terminate the client's TLS, and an [Upstream] can use TLS towards the server.
// Package [sheaf/netstack/tlsproxy] implements both. Half-close, reset and backpressure are preserved.
// All connections share StackConfig.Memory.
//
// The tunnel side of each connection is a [Stream]. Streams come from
// [Stack.Dial] and [Stack.Listen].
//
// A Stack needs no gateway. The example connects two of them, and relays a connection between them.
//
// # Connections that wait through an outage
//
// In userspace mode, a gateway discards the bytes of a device that gives up while the gateway is connecting for it, and
// logs that. A close within 0.5 s of connecting only ends a message or a request, so it does not count as giving up.
// The gateway's own attempt to connect decides which devices it discards:
//
//   - If the attempt fails, or has no answer for 30 s, it discards every device that gives up. It also resets a device
//     that sends over 256 KiB, or over 4 KiB while memory is short, because that device's close would stay hidden.
//   - If the attempt succeeds after 5 s or more, and the tunnel was down meanwhile, it discards every device that was
//     seen to give up.
//   - If the attempt succeeds sooner, or the link or the broker was only slow, it discards none.
//
// While the server is unreachable, the Forwarder's port stays reserved, and the gateway probes the server at intervals
// that grow to 5 s. A Unix socket keeps its file, with its mode and its bind mounts, for as long as the gateway runs.
// If the gateway cannot listen again, it keeps trying. The log and the status name the cause, and doctor fails.
//
// # Limits
//
// TUN works only on Linux, and does not take over an existing persistent interface. The slim build
// has no Stack. A Stack answers pings to its own addresses, but not to those of a Terminator.
//
// TCP urgent data is delivered as ordinary data. A TLSFront does not accept an incoming PROXY header.
package netstack

import (
	"sheaf/internal/base/linksize"
	"sheaf/netstack/internal/packet"
)

// MaxPacket is the maximum length of an IP packet. Each buffer passed to Read must have this size.
const MaxPacket = packet.MaxSize

// DefaultMTU applies if no MTU is configured. It does not depend on the path between the gateways,
// because the tunnel carries packets in byte streams.
const DefaultMTU = linksize.DefaultMTU
