// Package tunnel connects a gateway to its peers and provides lanes between them.
//
// A [Lane] is a reliable, ordered byte stream in each direction, for one [Class] of traffic
// and one epoch. Both ends call [Peer.Lane] for each class. When a lane ends, both see an
// error that matches [ErrReset] and call [Peer.Lane] again. Nothing from an ended lane
// reaches the next one.
//
//	Tunnel --- Peer --- connection --- Lane (ClassMessages) --- Datagrams
//	  |          |                 \-- Lane (ClassBulk) ------- Datagrams
//	  |          +-- supervisor: runs the state machine, which drives the dialer
//	  +-- listeners: UDP for QUIC, TCP for TLS and plain
//
// # Transports
//
//   - QUIC uses one connection per peer and one stream per lane. Messages precede bulk data
//     in every packet. Each lane has [Datagrams] beside its stream. After [Lane.EnableTransfers],
//     large writes travel beside the stream too.
//   - TLS 1.3 over TCP uses one connection per lane. It is the fallback for networks that
//     drop UDP, and the lanes move back when QUIC answers again.
//   - Plain TCP has no encryption or authentication, and is for use inside another VPN. It
//     cannot be combined with the other two.
//
// QUIC and TLS authenticate both ends by the SHA-256 of their Ed25519 public keys. There is
// no certificate authority or 0-RTT, and no resumption, because a ticket costs as many bytes as
// the two small certificates that it replaces. [Tunnel.Reload] changes keys and peers.
//
// # Outages
//
// An outage does not end a lane. The peer becomes [StateSilent] and is probed with small
// packets until it answers. Package internal/liveness describes the states and their timers.
// A QUIC connection also follows its initiator to a new address. The Roamer in internal/socket gives the conditions.
//
// A hub that was paused or overloaded keeps its tunnels.
//
// While traffic is waiting, the gateway notices the link's return within a tenth of the outage's length, and within
// about 30 s, or a minute on a metered link. After a fallback to TLS, the gateway usually returns to QUIC within 5
// minutes of UDP working again.
//
// # Subpackages
//
//	peering     the types that a configuration and a status share with the tunnel
//	identity    keys, fingerprints and the TLS configuration
//	liveness    the connection state machine, without I/O
//	congestion  round trip, rate and loss, without I/O
//	quicmon     follows quic-go's events and withholds futile retransmissions
//	socket      sockets, signals, changes of port and byte counting
//	admission   limits on unauthenticated handshakes, and load shedding
//	datagram    encryption of the datagrams beside QUIC
//	transfer    reliable delivery of large writes in such datagrams
//	addrbook    resolved endpoints and the state file
//
// # Limitations
//
//   - [Lane.Write] blocks once about one packet is unsent over QUIC. Over TCP on Linux, that is about 50 ms of the
//     path's rate, from one packet to 40 KiB. Unread bytes are bounded by 4 MiB per lane and 6 MiB per QUIC connection,
//     and by the kernel's buffers over TCP. Transfers add up to 4 MiB per lane.
//   - Each transport admits 128 handshakes from unknown networks, 16 per /32 or /64, and as
//     many from the networks of peers. Those with a peer's token have their own slots. A
//     random one is evicted for a newcomer; see [CallStats].
//   - A listener that is short of CPU time answers 100 peers at once and then 10 per second.
//     The others get a TLS alert, and try again later.
//   - A class may start 8 epochs at once and then 2 per second. A peer may dial 48
//     connections at once and then 10 per second, and 12 per transport may be without a lane.
//   - QUIC needs a path MTU of 1,228 bytes (1,248 over IPv6), and TCP needs 1,200. Neither
//     sends larger packets.
//   - TCP cannot carry the reason for a reset. The other end sees [ReasonUnknown] or io.EOF.
//     The plain transport cannot announce a restart either.
//   - A TCP connection with unacknowledged data follows the kernel's retransmission backoff.
//     If the link returns long before the next retransmission, the connection is replaced.
//   - Behind a policer that drops a transfer's packets, small messages wait for about 2 s over QUIC at 16 kbit/s, and
//     for 6 s over TCP. Transfers start slowly for up to a minute after the throttle has ended.
//   - Small messages go ahead of transfers in the tunnel. Over TCP, they still wait for the link's own buffer, as they
//     would without sheaf, and on systems other than Linux also for the socket's buffer.
//   - Over QUIC, a transfer in the tunnel gets less than an equal share of a large buffer beside a TCP transfer outside
//     it.
package tunnel
